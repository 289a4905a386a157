//go:build integration

package golden

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/test/support/cluster"
)

var (
	oldLevels = flag.Bool("old-levels", false, "make the directories that are missing in testdata/old-levels")
	programs  = flag.String("programs", "", "a directory with cmq-0.1.0 and so on; without it the test builds them")
)

// lastWithOldLevels is the last release that serves below level 9.
const lastWithOldLevels = "0.9.0"

// oldLevelScenes returns the scenes of testdata/old-levels, by name.
func oldLevelScenes() map[string]func(*maker) {
	all := map[string]func(*maker){
		"raised-1-to-9":   func(m *maker) { m.raised("0.1.0") },
		"raised-2-to-9":   func(m *maker) { m.raised("0.2.0") },
		"raised-5-to-9":   func(m *maker) { m.raised("0.5.0") },
		"stand-in-backup": (*maker).standInBackup,
		"sites-4-3":       func(m *maker) { m.oldSites("0.4.0", "0.3.0", false) },
		"sites-4-4":       func(m *maker) { m.oldSites("0.4.0", "0.4.0", false) },
		"sites-9-4":       func(m *maker) { m.oldSites("0.9.0", "0.4.0", false) },
		"sites-9-8":       func(m *maker) { m.oldSites("0.9.0", "0.8.0", false) },
		"alone-2-2":       func(m *maker) { m.oldSites("0.2.0", "0.2.0", true) },
		"alone-9-3":       func(m *maker) { m.oldSites("0.9.0", "0.3.0", true) },
	}
	for level := api.Level(api.FirstLevel); level < api.Level9; level++ {
		all[fmt.Sprint("unfinalized-", int(level))] = func(m *maker) { m.unfinalized(level.Release()) }
	}
	return all
}

// makeOldLevels makes the directories and records that testdata/old-levels lacks.
func makeOldLevels(t *testing.T) {
	into := filepath.Join("testdata", "old-levels")
	require.NoError(t, os.MkdirAll(into, 0o755))
	t.Run("make", func(t *testing.T) {
		var all sync.WaitGroup
		defer all.Wait()
		for name, play := range oldLevelScenes() {
			if _, err := os.Stat(filepath.Join(into, name+".json")); !errors.Is(err, fs.ErrNotExist) {
				continue
			}
			run := func(t *testing.T) {
				m := &maker{t: t, ctx: t.Context(), dir: t.TempDir(), r: new(record)}
				play(m)
				m.save(filepath.Join(into, name))
			}
			all.Go(func() { t.Run(name, run) })
		}
	})
}

// useRelease makes a release the one that the maker starts, and that the record names.
func (m *maker) useRelease(release string) {
	m.r.Release = release
	m.r.Commit = load(m.t, filepath.Join("testdata", release, "dev-stopped.json")).Commit
	if *programs == "" {
		m.binary = build(m.t, m.r.Commit)
	} else {
		m.binary = filepath.Join(*programs, "cmq-"+release)
	}
}

// unfinalized runs release 0.9.0 on three nodes at the level of an earlier release, tries the later features, and kills
// the nodes.
func (m *maker) unfinalized(release string) {
	f := m.upgradedCluster(release, true)
	m.beginLogs(f.servers)
	f.traffic("before", "kept")
	f.tryFeatures()
	f.traffic("after", "kept")
	m.killAndRecordLogs(f, f.servers.Nodes)
	level := levelOf(release)
	for _, log := range m.r.Logs {
		require.Equal(m.t, [2]api.Level{level, level}, log.Levels, "%+v", log)
	}
}

// raised finalizes the upgrade of three nodes, and kills them while their logs still begin at the old level. One node
// stops just before the raise, so all its replicas are at the old level.
func (m *maker) raised(from string) {
	f := m.upgradedCluster(from, false) // with a secret, set 0 would purge its log at the raise
	m.beginLogs(f.servers)
	f.traffic("before", "kept")
	f.tryNames()
	f.tryStateThatOldSnapshotsLack(levelOf(from))

	// Finalizing needs all nodes. The others take a frozen node for reachable for a moment.
	running := slices.Clone(f.servers.Nodes[:2])
	stopped := f.servers.Nodes[2]
	if f.servers.Leader(uint64(api.ControllerSet)) == stopped {
		running[1], stopped = stopped, running[1]
	}
	f.c = f.servers.Client(0, false, client.WithTimeout(time.Minute))
	f.servers.Signal(stopped, syscall.SIGSTOP)
	_, err := callAdmin[any](m.ctx, f.at(), adminapi.FinalizeUpgrade.Path, struct{}{})
	f.ok(err)
	f.servers.Kill(stopped)
	f.ok(cluster.AwaitNewestLevel("http://"+f.at().admin, time.Minute))

	f.traffic("after", "kept")
	f.tryNames()
	f.movedSharedBodies()
	m.killAndRecordLogs(f, running)
	for _, log := range m.r.Logs {
		want := [2]api.Level{levelOf(from), api.Level9}
		if log.Dir == filepath.Base(stopped.Dir) {
			want[1] = want[0]
		}
		require.Equal(m.t, want, log.Levels, "%+v", log)
	}
}

// movedSharedBodies copies a topic to another set, whose two subscriptions have the same message. From level 9 on, the
// log of that set has the body once.
func (f *features) movedSharedBodies() {
	topic := f.name("shared")
	_, err := f.c.CreateTopic(f.ctx, topic, client.TopicSettings{})
	f.ok(err)
	names := []string{"first", "second"}
	for _, name := range names {
		f.subscribe(topic, name, client.Subscription{
			Protocol: client.ToHTTP, Endpoint: "http://shop.invalid/" + name,
			Push: client.PushSettings{Agent: new("plant")},
		})
	}
	id := f.publish(topic, "for both", client.PublishOptions{})
	for _, name := range names {
		f.note(message{Place: topic + "/" + name, ID: id, Text: "for both " + f.part})
	}
	f.run("topic move %s --to %d --pin", topic, f.nextSet(&message{ID: id}))
}

// upgradedCluster starts release 0.9.0 on the three nodes that an earlier release has left in cluster-killed. They
// stay at the level of that release. It gives them zones, and replaces their queues and topics by the queue "kept".
func (m *maker) upgradedCluster(from string, withSecret bool) *features {
	m.useRelease(lastWithOldLevels)
	m.r.Program, m.r.Ended, m.r.Cluster, m.r.Nodes = "server", "killed", "e2e", 3
	m.dir = Unpack(m.t, filepath.Join("testdata", from, "cluster-killed.tar.gz"))
	c := cluster.Start(m.t, cluster.Options{
		Binary: m.binary, Nodes: 3, NoSecret: !withSecret,
		Config: "storage: {segment_bytes: 1048576, cache_bytes: 1048576}\n", // allows no pushes to the old endpoints
		Dir:    func(id int) string { return filepath.Join(m.dir, fmt.Sprint("node", id)) },
		Zone:   func(id int) string { return fmt.Sprint("zone", id) },
	})
	if withSecret {
		m.copySecret(c, m.dir)
	}
	f := &features{scene: newScene(m.t, m.ctx, c.SDK(false), nil, m.r), servers: c}
	f.ok(cluster.Eventually(waitTimeout, f.deleteEverything))
	_, err := f.c.CreateQueue(m.ctx, "kept", client.Settings{})
	f.ok(err)
	m.awaitSnapshots(adminsOf(c)) // with the snapshots of beginLogs, the deleted messages leave the disks
	f.traffic("early", "kept")
	return f
}

// deleteEverything deletes all topics and queues. It fails for a dead-letter queue that is still in use.
func (f *features) deleteEverything() error {
	page := client.ListOptions{Limit: 50}
	topics, err := f.c.ListTopics(f.ctx, page)
	f.ok(err)
	for _, topic := range topics.Topics {
		subs, err := f.c.Topic(topic.Name).Subscriptions(f.ctx, page)
		f.ok(err)
		for _, sub := range subs.Subscriptions {
			f.ok(f.c.Topic(topic.Name).Unsubscribe(f.ctx, sub.Name))
		}
		f.ok(f.c.DeleteTopic(f.ctx, topic.Name))
	}
	queues, err := f.c.ListQueues(f.ctx, page)
	f.ok(err)
	for _, q := range queues.Queues {
		err = errors.Join(err, f.c.DeleteQueue(f.ctx, q.Name))
	}
	return err
}

// traffic begins a part. It creates a queue, and leaves ready and locked messages in that and the given queues.
func (f *features) traffic(part string, queues ...string) {
	f.part = part
	for _, queue := range append(queues, f.createQueue("created", client.Settings{})) {
		f.send(queue, 3, 0)
		f.delete(f.receive(queue, 2, maxLock)[0])
	}
}

// The queues of maker.oldSites.
const activeAtSite1, activeAtSite2 = "logs", "pay"

// oldSites links two sites of the release second, and upgrades site 1 to the release first. It tries the later features
// at site 1, and kills both. If alone is set, site 2 is lost before that, and site 1 takes over by a forced failover.
func (m *maker) oldSites(first, second string, alone bool) {
	m.useRelease(second)
	m.r.Program, m.r.Ended, m.r.Cluster, m.r.Nodes = "server", "killed", "e2e", 1
	dirB := filepath.Join(m.dir, "site2")
	if alone {
		dirB = m.t.TempDir()
	}
	a, b := m.startSite(filepath.Join(m.dir, "site1"), 1, 1, ""), m.startSite(dirB, 1, 2, "")
	m.r.Pair = &pair{Links: linkAddresses(a, b), Alone: alone}
	f := &features{scene: newScene(m.t, m.ctx, a.SDK(false), nil, m.r), servers: a}
	modes := map[string]client.SiteMode{activeAtSite1: client.SiteAsync, activeAtSite2: client.SiteSync}
	for name, mode := range modes {
		_, err := f.c.CreateQueue(m.ctx, name, client.Settings{Site: mode})
		f.ok(err)
	}
	a.Link(b)
	f.ok(awaitReplicated(m.ctx, f.at()))
	a.Run("site", "switch", "--to", "site-2", "--queue", activeAtSite2)
	f.traffic("linked", activeAtSite1, activeAtSite2)
	if levelOf(second) >= api.Level3 {
		f.sequenceNumbers()
	}
	if first != second {
		a.KillAll()
		m.useRelease(first)
		a.Nodes[0].Binary = m.binary
		restart(a)
		f.ok(cluster.AwaitNewestLevel("http://"+f.at().admin, time.Minute))
		f.ok(awaitReplicated(m.ctx, f.at()))
	}

	sites := []*cluster.Cluster{a, b}
	if alone {
		sites = sites[:1]
	}
	m.beginLogs(sites...)
	f.tryFeatures()
	f.traffic("tried", activeAtSite1, activeAtSite2)
	f.ok(awaitReplicated(m.ctx, f.at()))
	if alone {
		b.KillAll()
		a.Run("site", "switch", "--to", "site-1", "--force", "--old-site-is-stopped", "--yes")
		f.traffic("alone", activeAtSite1, activeAtSite2)
	}
	var nodes []*cluster.Node
	for _, site := range sites {
		nodes = append(nodes, site.Nodes...)
	}
	m.killAndRecordLogs(f, nodes)
	m.restart = func() [2]addresses {
		restart(sites...)
		return [2]addresses{f.at()}
	}
}

// standInBackup lets the command of release 0.4.0 back up a server of 0.9.0. That command cannot parse the snapshot of
// the data set, so it gets a stand-in, and the real snapshot as one more file. The archive has only the backup.
func (m *maker) standInBackup() {
	m.useRelease("0.4.0")
	command := m.binary
	m.useRelease(lastWithOldLevels)
	m.r.Program, m.r.Ended, m.r.Cluster, m.r.Nodes, m.r.OnlyBackup = "server", "killed", "e2e", 1, true
	c := m.startSite(m.t.TempDir(), 1, 1, "")
	m.copySecret(c, m.dir)
	f := &features{scene: newScene(m.t, m.ctx, c.SDK(false), nil, m.r), servers: c}
	f.awaitMetadataPurge()
	for _, part := range []string{"first", "second"} {
		if part != "first" {
			m.awaitSnapshots(adminsOf(c))
		}
		f.traffic(part)
		f.sqsExtensions()
		f.failedMessages()
	}
	n := c.Nodes[0]
	dir := filepath.Join(m.dir, backupDir)
	out, err := exec.Command(command, "backup", "create", dir, "--admin", n.Admin, "--secret-file", n.SecretFile()).
		CombinedOutput()
	require.NoError(m.t, err, "%s", out)
	m.killSingleServer(f)
}

func adminsOf(clusters ...*cluster.Cluster) (admins []string) {
	for _, c := range clusters {
		for _, n := range c.Nodes {
			admins = append(admins, n.Admin)
		}
	}
	return admins
}

// beginLogs marks the entries from which on the archive must be able to replay the logs. A replica keeps two snapshots,
// and takes one in 30 seconds. beginLogs waits for new ones, which leaves the rest of the scene almost a minute.
func (m *maker) beginLogs(clusters ...*cluster.Cluster) {
	m.awaitSnapshots(adminsOf(clusters...))
	m.logsBegin = map[string]uint64{}
	for _, c := range clusters {
		for _, n := range c.Nodes {
			state, err := callAdmin[adminapi.State](m.ctx, addresses{admin: n.Admin}, adminapi.GetState.Path, nil)
			require.NoError(m.t, err)
			for _, set := range state.Sets {
				m.logsBegin[datadir.SetDir(n.Dir, set.Set)] = set.Committed
			}
		}
	}
}

// killAndRecordLogs records the responses and the ids, kills the running nodes, and records the result of each log.
func (m *maker) killAndRecordLogs(f *features, running []*cluster.Node) {
	for i := range m.r.Queries {
		recordResponse(m.ctx, m.t, &m.r.Queries[i], f.at())
	}
	m.r.Answers = survey(m.ctx, m.t, f.c)
	m.r.IDs = idsInAnswers(m.r.Answers)
	m.kill(f.servers, running)
	for _, setDir := range slices.Sorted(maps.Keys(m.logsBegin)) {
		dir, err := filepath.Rel(m.dir, filepath.Dir(setDir))
		require.NoError(m.t, err)
		set, _ := datadir.SetOf(filepath.Base(setDir))
		log, s := replayLog(m.t, m.dir, dir, set)
		require.LessOrEqual(m.t, log.From, m.logsBegin[setDir], "the scene took too long for %s", setDir)
		if len(m.r.Logs) == 0 {
			require.Equal(m.t, m.r.IDs, idsIn(s.table))
			for _, r := range s.refusals {
				m.t.Logf("entry %d was refused: %s", r.index, r.text)
			}
		}
		m.r.Logs = append(m.r.Logs, log)
	}
}

// idsInAnswers returns the ids in the lists of a survey, in the form of record.IDs.
func idsInAnswers(answers []answer) map[string]string {
	ids := map[string]string{}
	for _, a := range answers {
		for _, kind := range []string{"queue", "topic", "subscription"} {
			lines, _ := a.Answer[kind+"List"].([]any)
			for _, line := range lines {
				name := memberOf(line, kind+"Name").(string)
				if kind == "subscription" {
					name = a.Params[0].Value + "/" + name
				}
				ids[kind+" "+name] = memberOf(line, kind+"Id").(string)
			}
		}
	}
	return ids
}
