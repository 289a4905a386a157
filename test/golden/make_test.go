//go:build integration

package golden

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/oidc/oidctest"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
)

var (
	release = flag.String("release", "", "make the directories of this release anew")
	commit  = flag.String("commit", "", "its commit")
	built   = flag.String("binary", "", "a cmq that was built from that commit; without this flag the test builds one")
)

// scenes has, for each data directory, the function that runs the release's program and stops or kills it, and the level that it needs.
var scenes = map[string]struct {
	play  func(*maker)
	level api.Level
}{
	"dev-stopped":       {(*maker).dev, api.FirstLevel},
	"server-killed":     {(*maker).server, api.FirstLevel},
	"cluster-killed":    {(*maker).cluster, api.FirstLevel},
	"features-killed":   {(*maker).features, api.Level2},
	"sites-killed":      {(*maker).sites, api.Level2},
	"level3-killed":     {(*maker).level3, api.Level3},
	"level4-killed":     {(*maker).level4, api.Level4},
	"encrypted-killed":  {(*maker).encrypted, api.Level4},
	"level5-killed":     {(*maker).level5, api.Level5},
	"replicas-killed":   {(*maker).fiveReplicas, api.Level5},
	"lost-set-killed":   {(*maker).lostSet, api.Level5},
	"level6-killed":     {(*maker).level6, api.Level6},
	"low-memory-killed": {(*maker).lowMemory, api.Level6},
	"full-disk-killed":  {(*maker).fullDisk, api.Level6},
	"level7-killed":     {(*maker).level7, api.Level7},
	"level8-killed":     {(*maker).level8, api.Level8},
	"level9-killed":     {(*maker).level9, api.Level9},
	"full-site-killed":  {(*maker).fullSite, api.Level9},
	"level10-killed":    {(*maker).level10, api.Level10},
	defaultsScene:       {(*maker).defaults, api.Level9},
}

// levelOf returns the highest feature level of a release.
func levelOf(release string) api.Level {
	for level := api.Level(api.FirstLevel); level < api.NewestLevel; level++ {
		if level.Release() == release {
			return level
		}
	}
	return api.NewestLevel
}

// maker writes one data directory with a release's program.
type maker struct {
	t      *testing.T
	ctx    context.Context
	binary string // the release's
	dir    string // with the directories of all nodes
	r      *record
	scene  *scene
	issuer *oidctest.Issuer // of tokens; see configureIssuer

	logsBegin map[string]uint64 // by the directory of a replica; see beginLogs

	// restart starts the release again, after its directory is packed, and returns the addresses of its sites. A scene that has uses must set it.
	restart func() [2]addresses
}

// settings make the servers' segments small, so that some are removed from the log.
const settings = "storage: {segment_bytes: 1048576, cache_bytes: 1048576}\npush: {allow: [127.0.0.0/8]}\n"

// makeRelease makes the directories and records of the release that the flags name.
func makeRelease(t *testing.T) {
	require.NotEmpty(t, *commit, "-release needs -commit")
	binary := *built
	if binary == "" {
		binary = build(t, *commit)
	}
	into := filepath.Join("testdata", *release)
	require.NoError(t, os.MkdirAll(into, 0o755))
	t.Run("make", func(t *testing.T) {
		var all sync.WaitGroup // The scenes mostly wait for snapshots. t.Parallel would run only as many as there are processors.
		defer all.Wait()
		for name, scene := range scenes {
			if levelOf(*release) < scene.level || (name == defaultsScene && *release != "0.9.0") {
				continue
			}
			run := func(t *testing.T) {
				m := &maker{t: t, ctx: t.Context(), binary: binary, dir: t.TempDir(), r: &record{Release: *release, Commit: *commit}}
				m.r.SecretKey = cluster.SecretKey
				scene.play(m)
				m.save(filepath.Join(into, name))
			}
			all.Go(func() { t.Run(name, run) })
		}
	})
}

// save writes the archive and the record of a scene that has ended. name has no extension.
func (m *maker) save(name string) {
	pack(m.t, m.dir, name+".tar.gz")
	m.recordUses()
	m.r.save(m.t, name+".json")
}

// recordUses records what the release itself answers when it opens the packed directory.
func (m *maker) recordUses() {
	if len(m.r.Uses) == 0 {
		return
	}
	sites := m.restart()
	for i := range m.r.Uses {
		q := &m.r.Uses[i]
		recordResponse(m.ctx, m.t, q, q.siteOf(sites))
	}
}

// build compiles cmq as it was at a commit, with the Go version that its go.mod names. Another version of the standard
// library could store other bytes.
func build(t *testing.T, commit string) string {
	dir := t.TempDir()
	archive := exec.Command("git", "archive", commit)
	archive.Dir = "../.."
	source, err := archive.Output()
	require.NoError(t, err)
	unpack := exec.Command("tar", "x", "-C", dir)
	unpack.Stdin = bytes.NewReader(source)
	require.NoError(t, unpack.Run())
	binary := filepath.Join(dir, "cmq")
	compile := exec.Command("go", "build", "-trimpath", "-o", binary, "./cmd/cmq")
	compile.Dir = dir
	compile.Env = append(os.Environ(), "GOTOOLCHAIN="+toolchainOf(t, dir))
	out, err := compile.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return binary
}

// toolchainOf returns the name of the Go toolchain that the module in dir requires.
func toolchainOf(t *testing.T, dir string) string {
	text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	require.NoError(t, err)
	version := regexp.MustCompile(`(?m)^go (\d+\.\d+\.\d+)$`).FindSubmatch(text)
	require.NotNil(t, version, "go.mod names no release of Go")
	return "go" + string(version[1])
}

// dev runs a node of cmq dev, and stops it with Ctrl-C.
func (m *maker) dev() {
	m.r.Program, m.r.Ended, m.r.Cluster, m.r.Nodes = "dev", "stopped", "dev", 1
	cmd := exec.Command(m.binary, "dev", "--data-dir", m.dir, "--secret-id", cluster.SecretID, "--secret-key", cluster.SecretKey)
	for _, listener := range []string{"http", "tcp", "peer", "admin"} {
		cmd.Args = append(cmd.Args, "--"+listener+"-addr", loopback.Host()+":0")
	}
	cmd.Env = []string{"HOME=" + m.t.TempDir()}
	require.NoError(m.t, cmd.Start())
	m.t.Cleanup(func() { cmd.Process.Kill() })
	var nodes []struct{ HTTP, TCP, Admin string }
	require.NoError(m.t, cluster.Eventually(time.Minute, func() error {
		data, err := os.ReadFile(filepath.Join(m.dir, "ports.json"))
		if err == nil {
			err = json.Unmarshal(data, &nodes)
		}
		return err
	}))
	m.play([]string{nodes[0].HTTP}, []string{nodes[0].TCP}, []string{nodes[0].Admin})
	m.r.Time = time.Now().UnixMilli()
	require.NoError(m.t, cmd.Process.Signal(syscall.SIGINT))
	require.NoError(m.t, cmd.Wait())
}

// server runs a single node, and kills it while many operations are in progress.
func (m *maker) server() {
	c := m.start(1)
	m.interrupt(c.Nodes[0])
	m.r.Time = time.Now().UnixMilli()
	c.Kill(c.Nodes[0])
}

// cluster runs three nodes and kills them, one earlier than the others.
func (m *maker) cluster() {
	c := m.start(3)
	c.Kill(c.Nodes[2])
	m.scene.part = "without node 3"
	m.scene.plain()
	m.r.Answers = survey(m.ctx, m.t, m.scene.c)
	m.r.Time = time.Now().UnixMilli()
	c.Doom(c.Nodes[1])
	c.Kill(c.Nodes[0])
	c.Kill(c.Nodes[1])
}

// start runs servers and plays the scene on them.
func (m *maker) start(nodes int) *cluster.Cluster {
	m.r.Program, m.r.Ended, m.r.Cluster, m.r.Nodes = "server", "killed", "e2e", nodes
	c := cluster.Start(m.t, cluster.Options{Binary: m.binary, Nodes: nodes, Config: settings, Dir: func(id int) string { return filepath.Join(m.dir, fmt.Sprint("node", id)) }})
	m.copySecret(c, m.dir)
	var http, tcp, admin []string
	for _, n := range c.Nodes {
		http, tcp, admin = append(http, n.HTTP), append(tcp, n.TCP), append(admin, n.Admin)
	}
	m.play(http, tcp, admin)
	return c
}

// play runs the clients in four parts, waits for a snapshot after each part but the last, and records the final state.
func (m *maker) play(http, tcp, admin []string) {
	var httpToo, tcpToo []string
	for i := range http {
		httpToo, tcpToo = append(httpToo, "http://"+http[i]), append(tcpToo, "tcp://"+tcp[i])
	}
	make := func(endpoints ...string) *client.Client {
		c, err := client.New(endpoints[0], cluster.SecretID, cluster.SecretKey, client.WithEndpoints(endpoints[1:]...))
		require.NoError(m.t, err)
		m.t.Cleanup(func() { c.Close() })
		return c
	}
	over := make(append(httpToo, tcpToo...)...)
	m.scene = newScene(m.t, m.ctx, make(httpToo...), over, m.r)
	m.scene.big = m.r.Program == "server" && m.r.Nodes == 1
	m.scene.createResources()
	m.scene.act("first")
	m.awaitSnapshots(admin)
	m.scene.act("second")
	m.awaitSnapshots(admin)
	m.scene.act("third")
	m.awaitSnapshots(admin) // now segments are removed from the log and rewritten
	m.scene.act("fourth")
	m.awaitUndecided()
	require.NoError(m.t, over.Close()) // responses would otherwise name the connected producer
	m.scene.recordPushAttempts()
	m.r.Answers = survey(m.ctx, m.t, m.scene.c)
}

// awaitSnapshots waits until each replica has a new snapshot that covers everything stored so far.
func (m *maker) awaitSnapshots(admin []string) {
	type place struct {
		node int
		set  uint64
	}
	snapshots := func(of func(adminapi.Set) uint64) (map[place]uint64, error) {
		all := map[place]uint64{}
		for i, addr := range admin {
			text, err := cluster.Get("http://" + addr + adminapi.GetState.Path)
			if err != nil {
				return nil, err
			}
			var state adminapi.State
			if err := json.Unmarshal([]byte(text), &state); err != nil {
				return nil, err
			}
			for _, set := range state.Sets {
				all[place{i, uint64(set.Set)}] = of(set)
			}
		}
		return all, nil
	}
	want, err := snapshots(func(s adminapi.Set) uint64 { return s.Committed })
	require.NoError(m.t, err)
	require.NoError(m.t, cluster.Eventually(3*time.Minute, func() error {
		have, err := snapshots(func(s adminapi.Set) uint64 { return s.Snapshot })
		for at, index := range want {
			if err == nil && have[at] < index {
				err = fmt.Errorf("the newest snapshot of %v is of entry %d, not of %d", at, have[at], index)
			}
		}
		return err
	}))
}

// awaitUndecided waits until the server has stopped querying producers about the prepared messages of the queue "stuck".
func (m *maker) awaitUndecided() {
	require.NoError(m.t, cluster.Eventually(time.Minute, func() error {
		a, err := m.scene.c.Queue("stuck").Attributes(m.ctx)
		if err == nil && a.UndecidedMsgNum != 4 {
			err = fmt.Errorf("%d messages are undecided", a.UndecidedMsgNum)
		}
		return err
	}))
}

// interrupt freezes the node's process at a moment when the creation, change and deletion of queues, and the move of dead letters,
// are incomplete.
func (m *maker) interrupt(n *cluster.Node) {
	for try := range 20 {
		if m.freezeMidway(n, try) {
			return
		}
		require.NoError(m.t, syscall.Kill(n.Pid(), syscall.SIGCONT))
		m.scene.cancelDeadLetters()
	}
	m.t.Fatal("the process was never at work when it was frozen")
}

const (
	deadLetterCount = 320 // messages that become dead letters at the same time
	each            = 6   // queues to create, to change and to delete
)

// task returns the name of a queue that is created, changed or deleted in one attempt.
func task(kind string, try, i int) string { return fmt.Sprintf("%s-%d-%d", kind, try, i) }

// freezeMidway starts many operations, freezes the process when the first is done, and reports whether others are unfinished.
func (m *maker) freezeMidway(n *cluster.Node, try int) bool {
	s := m.scene
	s.scheduleDeadLetters()
	for i := range each {
		for _, kind := range []string{"changed", "deleted"} {
			_, err := s.c.CreateQueue(m.ctx, task(kind, try, i), client.Settings{})
			require.NoError(m.t, err)
		}
	}
	require.NoError(m.t, cluster.Eventually(time.Minute, func() error {
		a, err := s.c.Queue("grave").Attributes(m.ctx)
		if err == nil && a.ActiveMsgNum == 0 {
			err = errors.New("none has died yet")
		}
		return err
	}))
	answered := make(chan error, 3*each)
	for i := range each { // most answers never come
		go func() {
			_, err := s.c.CreateQueue(m.ctx, task("made", try, i), client.Settings{})
			answered <- err
		}()
		go func() {
			answered <- s.c.Queue(task("changed", try, i)).SetAttributes(m.ctx, client.Settings{VisibilityTimeout: new(changedTo * time.Second)})
		}()
		go func() { answered <- s.c.DeleteQueue(m.ctx, task("deleted", try, i)) }()
	}
	require.NoError(m.t, <-answered)
	require.NoError(m.t, syscall.Kill(n.Pid(), syscall.SIGSTOP))
	return m.hasUnfinishedWork(n.Dir, try)
}

// scheduleDeadLetters fills a queue with messages that will soon all become dead letters at the same time.
func (s *scene) scheduleDeadLetters() {
	_, err := s.c.CreateQueue(s.ctx, "grave", client.Settings{})
	s.ok(err)
	_, err = s.c.CreateQueue(s.ctx, "ill", client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: "grave", MaxReceiveCount: 1}})
	s.ok(err)
	for n := 0; n < deadLetterCount; n += client.MaxBatch {
		bodies := make([]string, client.MaxBatch)
		for i := range bodies {
			bodies[i] = fmt.Sprintf("ill %d", n+i)
		}
		ids, err := s.c.Queue("ill").BatchSend(s.ctx, bodies, 0)
		s.ok(err)
		for i, id := range ids {
			s.note(message{Place: "grave", Died: "ill", ID: id, Text: bodies[i]})
		}
	}
	for n := 0; n < deadLetterCount; n += client.MaxBatch {
		_, err := s.c.Queue("ill").ReceiveWith(s.ctx, client.ReceiveOptions{Max: client.MaxBatch, Visibility: 5 * time.Second})
		s.ok(err)
	}
}

// cancelDeadLetters undoes scheduleDeadLetters.
func (s *scene) cancelDeadLetters() {
	s.ok(s.c.DeleteQueue(s.ctx, "ill"))
	s.ok(s.c.DeleteQueue(s.ctx, "grave"))
	s.forgetAll("grave")
}

// hasUnfinishedWork reads the files of the frozen process, records the operations that it has begun, and reports whether some are
// unfinished.
func (m *maker) hasUnfinishedWork(dir string, tries int) bool {
	table := read(m.t, nil, dir, api.ControllerSet, false).table
	m.r.Tasks = tasks{Open: len(table.Tasks())}
	note := func(list *[]string, name string, begun func(*api.Queue) bool) {
		if begun(table.Queue(owner, name)) {
			*list = append(*list, name)
		}
	}
	for n := range each * (tries + 1) {
		try, i := n/each, n%each
		note(&m.r.Tasks.Made, task("made", try, i), func(q *api.Queue) bool { return q != nil })
		note(&m.r.Tasks.Changed, task("changed", try, i), func(q *api.Queue) bool { return q.Attributes.VisibilityTimeout == changedTo*time.Second })
		note(&m.r.Tasks.Deleted, task("deleted", try, i), func(q *api.Queue) bool { return q == nil })
	}
	kinds := map[meta.TaskKind]bool{}
	for _, t := range table.Tasks() {
		kinds[t.Kind] = true
	}
	data := read(m.t, nil, dir, 1, false).data
	arrived, _ := data.Status(table.Queue(owner, "grave").Shards[0].ID, data.Time())
	m.t.Logf("tasks open: %d of %d kinds; of %d dead messages %d have arrived", m.r.Tasks.Open, len(kinds), deadLetterCount, arrived.Active)
	return len(kinds) == 3 && arrived.Active < deadLetterCount
}
