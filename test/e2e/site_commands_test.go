//go:build integration

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
	"github.com/opencmq/cmq/test/support/subprocess"
)

// TestSiteCommandsSurviveMishaps takes two sites from link to unlink. Each command is run twice at once, is interrupted, or has its
// node killed. Every acknowledged message must arrive in the end, including a message that only the lost site had at the forced
// failover.
func TestSiteCommandsSurviveMishaps(t *testing.T) {
	forEachMishap(t, func(t *testing.T, m mishap) {
		ctx := t.Context()
		a := &mishapScene{t: t, c: start(t, cluster.Options{Nodes: 1, Site: 1}), mishap: m}
		b := &mishapScene{t: t, c: start(t, cluster.Options{Nodes: 1, Site: 2}), mishap: m}
		a.c.CreateQueueWith(ctx, "logs", client.Settings{Site: client.SiteAsync})
		a.c.CreateQueueWith(ctx, "pay", client.Settings{Site: client.SiteSync})
		ledgers := map[string]*cluster.Ledger{"logs": cluster.NewLedger(), "pay": cluster.NewLedger()}
		var attempts atomic.Int64
		sendWithin := func(limit time.Duration, at *mishapScene, queue string) error {
			q := at.c.Client(0, false).Queue(queue)
			return cluster.Eventually(limit, func() error { return ledgers[queue].Send(ctx, q, []string{fmt.Sprint(attempts.Add(1))}, 64) })
		}
		send := func(at *mishapScene, queue string) {
			t.Helper()
			require.NoError(t, sendWithin(time.Minute, at, queue))
		}
		active := func(s *adminapi.SiteStatus) bool { return s.OwnsMetadata && s.Active >= 2 }
		send(a, "logs")

		var invitation adminapi.Link
		require.NoError(t, json.Unmarshal([]byte(a.prepare("site link")), &invitation))
		b.run(change{"site link " + invitation.Code, b.shows("site status", `"linked":true`)})
		send(b, "pay")
		a.awaitSite(func(s *adminapi.SiteStatus) bool { return s.Link.Up && s.Seeding == 0 })
		a.run(change{"site switch --to site-2", b.siteIs(active)})
		send(a, "pay")

		b.run(change{"site pause", b.siteIs(func(s *adminapi.SiteStatus) bool { return s.Link.Paused })})
		send(b, "logs")
		b.c.KillAll()
		a.run(change{"site switch --to site-1 --force --old-site-is-stopped --yes", a.siteIs(active)})
		b.c.Start(b.c.Nodes[0])
		b.c.WaitReady(b.c.Nodes[0])
		a.awaitSite(func(s *adminapi.SiteStatus) bool { return s.Link.Up })
		a.run(change{"site resume", a.siteIs(func(s *adminapi.SiteStatus) bool { return !s.Link.Paused })})
		a.run(change{"site return", b.siteIs(active)})
		require.NoError(t, a.shows("site reconcile --summary", "only-there")())
		a.run(change{"site reconcile --restore", a.shows("site reconcile", `"settled":"brought"`)})
		a.prepare("site switch --to site-1")

		addr, codeFile := startWitness(t)
		a.run(change{"site witness " + addr + " --code-file " + codeFile, a.siteIs(func(s *adminapi.SiteStatus) bool { return s.Link.Witness == addr })})
		a.run(change{"site witness --remove", a.siteIs(func(s *adminapi.SiteStatus) bool { return s.Link.Witness == "" })})
		send(a, "pay")

		b.c.KillAll()
		a.awaitSite(func(s *adminapi.SiteStatus) bool { return !s.Link.Up })
		a.run(change{"site standalone --old-site-is-stopped --yes", func() error { return sendWithin(15*time.Second, a, "pay") }})
		a.run(change{"site unlink --yes", a.shows("site status", `"linked":false`)})
		for name, ledger := range ledgers {
			require.NoError(t, a.c.Drain(ctx, name, ledger, time.Minute), name)
		}
	})
}

// siteIs returns a check for change.done: want accepts the status of the scene's site.
func (s *mishapScene) siteIs(want func(*adminapi.SiteStatus) bool) func() error {
	return func() error {
		out, err := s.try("site status") // it exits with 1 while the pair is degraded
		var status adminapi.SitesStatus
		if json.Unmarshal([]byte(out), &status) != nil || len(status.Sites) == 0 || !want(&status.Sites[0]) {
			return fmt.Errorf("the site is not as wanted: %v %s", err, out)
		}
		return nil
	}
}

func (s *mishapScene) awaitSite(want func(*adminapi.SiteStatus) bool) {
	s.t.Helper()
	require.NoError(s.t, cluster.Eventually(time.Minute, s.siteIs(want)))
}

// startWitness starts a witness, which ends with the test.
func startWitness(t *testing.T) (addr, codeFile string) {
	addr, err := loopback.Reserve()
	require.NoError(t, err)
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), binary, "witness", "--addr", addr, "--data-dir", dir)
	require.NoError(t, subprocess.Start(cmd))
	t.Cleanup(func() { _ = cmd.Wait() }) // it was killed
	codeFile = filepath.Join(dir, "code")
	require.NoError(t, cluster.Eventually(time.Minute, func() error { _, err := os.Stat(codeFile); return err }))
	return addr, codeFile
}
