package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/site/witness"
)

func TestWitnessFromAnOlderDirectoryIsDetected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir, older, addr := t.TempDir(), filepath.Join(t.TempDir(), "copy"), anyPort
		run := func(dir string) (stop func()) {
			s, err := witness.Open(vfs.OS(), dir, slog.New(slog.DiscardHandler))
			require.NoError(t, err)
			l := listen(t, addr)
			addr = l.Addr().String()
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- errors.Join(s.Serve(ctx, l), s.Close()) }()
			return func() {
				cancel()
				require.NoError(t, <-ended)
			}
		}
		stop := run(dir)
		defer func() { stop() }()
		options := func(o *Options) { o.LeaseTerm = time.Second }
		a, b := startSite(t, 1, options).nodes[0], startSite(t, 2, options).nodes[0]
		linkSites(t, a, b)
		code, err := os.ReadFile(filepath.Join(dir, witness.CodeFile))
		require.NoError(t, err)
		bothGetLeases := func() bool { return a.site.Lease.Status().WitnessUp && b.site.Lease.Status().WitnessUp }
		setWitness := func() {
			_, err = b.site.Switches.ChangeWitness(timeout(t), &adminapi.WitnessChange{Addr: addr, Code: string(code)})
			require.NoError(t, err)
			awaitSites(t, bothGetLeases)
		}
		setWitness()

		stop()
		require.NoError(t, os.CopyFS(older, os.DirFS(dir)))
		awaitSites(t, func() bool { return !a.site.Lease.Status().WitnessUp && !b.site.Lease.Status().WitnessUp })
		stop = run(dir)
		awaitSites(t, bothGetLeases) // an ordinary restart is accepted
		p := b.mustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true}, b)
		awaitSites(t, func() bool { return b.meta.Table().Sites().FailoverAckedByPeer == p.Switch.SwitchID })

		stop()
		stop = run(older)
		for _, n := range []*Node{a, b} {
			awaitSites(t, func() bool {
				return strings.Contains(n.site.Health.Link().WitnessDown, "older copy of its data directory")
			})
		}
		_, err = b.site.Switches.ChangeWitness(timeout(t), &adminapi.WitnessChange{Remove: true})
		require.NoError(t, err)
		setWitness()
	})
}
