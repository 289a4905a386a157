//go:build integration

package manual

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
	"github.com/opencmq/cmq/test/support/subprocess"
)

// sitesRecipe is the only code block under a heading of docs/operate/sites.md.
func sitesRecipe(t *testing.T, heading string) string {
	page, err := os.ReadFile(filepath.Join(operatePages, "sites.md"))
	require.NoError(t, err)
	_, section, found := strings.Cut(string(page), "\n## "+heading+"\n")
	require.True(t, found, heading)
	section, _, _ = strings.Cut(section, "\n## ")
	all := blocks(section)
	require.Len(t, all, 1, "the recipe is pasted as one block")
	return all[0].text
}

// TestTwoSitesOnOneLaptop gives the recipe to a shell on its standard input, as a paste does. Only the ports are replaced.
// The two sites then run the recipe for accepting messages at both.
func TestTwoSitesOnOneLaptop(t *testing.T) {
	t.Parallel()
	recipe := sitesRecipe(t, "On one laptop") + "cmq site return\n" + sitesRecipe(t, "Accepting messages at both sites") +
		"cmq topic publish orders-south forwarded\ncmq receive orders --wait 30s --delete --body\n"
	var places []string
	for _, addr := range regexp.MustCompile(`127\.0\.0\.1:\d+`).FindAllString(recipe, -1) {
		if !slices.Contains(places, addr) {
			free, err := loopback.Reserve()
			require.NoError(t, err)
			places = append(places, addr, free)
		}
	}
	require.Len(t, places, 2*10, "the recipe names all five addresses of both servers, so that no default port is used here")
	s := newShell(t, build(t), places...)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	sh := exec.CommandContext(ctx, "bash", "-e")
	sh.Dir, sh.Env, sh.SysProcAttr = s.dir, s.env, &syscall.SysProcAttr{Setpgid: true}
	sh.Cancel = func() error { return syscall.Kill(-sh.Process.Pid, syscall.SIGKILL) }
	sh.Stdin = strings.NewReader("trap 'kill $(jobs -p); wait' EXIT\n" + s.places.Replace(recipe))
	out, err := sh.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "\nhello\n")
	require.True(t, strings.HasSuffix(string(out), "\nforwarded\n"), "%s", out)
}

// rebuildCommands are the commands of docs/runbooks/site-rebuild.md without the previews, and the failover before them.
const rebuildCommands = `cmq site switch --to south --force
cmq site unlink
cmq site link
cmq site link CODE # at the new cluster
cmq site witness third.example.com:7675 --code-file code
cmq site status
`

// TestRebuildingASite loses site 1 and runs the procedure of the manual, with the witness that the old pair had. Then the lost site comes back.
func TestRebuildingASite(t *testing.T) {
	t.Parallel()
	ctx, binary, dir := t.Context(), build(t), t.TempDir()
	start := func(number int) *cluster.Cluster {
		return cluster.Start(t, cluster.Options{Binary: binary, Nodes: 1, Site: number, Config: "storage: {segment_bytes: 1MiB}"})
	}
	addr, err := loopback.Reserve()
	require.NoError(t, err)
	witness, codeFile := exec.CommandContext(ctx, binary, "witness", "--addr", addr, "--data-dir", dir), filepath.Join(dir, "code")
	require.NoError(t, subprocess.Start(witness))
	t.Cleanup(func() { _ = witness.Wait() }) // it was killed
	north, south := start(1), start(2)
	north.CreateQueueWith(ctx, "pay", client.Settings{Site: client.SiteSync})
	north.Link(south)
	eventually := func(c *cluster.Cluster, args ...string) {
		t.Helper()
		require.NoError(t, cluster.Eventually(waitLimit, func() error { _, err := c.Try(ctx, args...); return err }))
	}
	eventually(north, "site", "witness", addr, "--code-file", codeFile)
	eventually(north, "site", "status")
	id, err := north.SDK(false, client.WithTimeout(time.Minute)).Queue("pay").Send(ctx, "before the loss")
	require.NoError(t, err)
	north.KillAll()

	var printed struct {
		Code   string
		Number int `json:"unusedSiteNumber"`
	}
	var rebuilt *cluster.Cluster
	for line := range strings.Lines(rebuildCommands) {
		command, place, _ := strings.Cut(line, "#")
		at := south
		if strings.Contains(place, "at the new cluster") {
			rebuilt = start(printed.Number)
			at = rebuilt
		}
		command = strings.NewReplacer("south", "site-2", "CODE", printed.Code, "third.example.com:7675", addr, "--code-file code", "--code-file "+codeFile).Replace(command)
		args := strings.Fields(command)[1:]
		if args[1] == "switch" || args[1] == "unlink" {
			args = append(args, "--yes")
		}
		if args[1] == "status" {
			eventually(at, args...)
			continue
		}
		out, err := at.Try(ctx, args...)
		require.NoError(t, err, "%s: %s", command, out)
		require.NoError(t, json.Unmarshal(out, &printed), command)
	}

	north.Start(north.Nodes[0])
	require.NoError(t, cluster.Eventually(waitLimit, func() error {
		if out, _ := north.Try(ctx, "site", "status"); !strings.Contains(string(out), "site-2 has ended the link") {
			return fmt.Errorf("the status of the lost site: %s", out)
		}
		return nil
	}))
	_, err = north.Try(ctx, "site", "switch", "--to", "site-1", "--force", "--yes")
	require.Error(t, err)
	messages, err := rebuilt.SDK(false, client.WithTimeout(time.Minute)).Queue("pay").BatchReceive(ctx, client.MaxBatch, time.Second)
	require.NoError(t, err)
	require.Len(t, messages, 1)
	require.Equal(t, id, messages[0].ID)
}
