//go:build integration

package golden

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/site/witness"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/loopback"
)

// sites runs two linked sites of one node each and their witness, and kills them. At the end:
//   - the asynchronous queue logs is active at site 1, and the synchronous queue pay and the topic news at site 2;
//   - a forced failover has left one unresolved entry in the reconciliation report;
//   - the link is paused, and site 2 is missing the last messages of logs.
//
// From level 3 on, site 2 also has FIFO queues and SNS topics, and is missing a revocation. From level 4 on, both sites
// are encrypted, and have trust rules, pauses, delays in groups and shared envelopes. From level 5 on, they have failed
// messages, waiting dead letters, and a subscription that both created while they were apart. From level 6 on,
// they have queues with several shards, transfers that a merge has interrupted, and counts that came to site 2 in a seed.
// From level 7 on, they have senders, the settings of webhooks, and a deleted backlog.
// From level 8 on, they have fixed pacing, a webhook salt, histories, replays, and queues that share a copy.
// From level 9 on, they have subscriptions whose shared bodies came to site 2 in a seed.
func (m *maker) sites() {
	m.r.Program, m.r.Ended, m.r.Cluster, m.r.Nodes = "server", "killed", "e2e", 1
	dirA, dirB := filepath.Join(m.dir, "site1"), filepath.Join(m.dir, "site2")
	var configA, configB string
	if levelOf(m.r.Release) >= api.Level4 {
		configA = m.configureIssuer(dirA) + m.configureStorageKey(dirA)
		configB = m.configureIssuer(dirB) + m.configureStorageKey(dirB)
	}
	a, b := m.startSite(dirA, 1, 1, configA), m.startSite(dirB, 1, 2, configB)
	admins := []string{a.Nodes[0].Admin, b.Nodes[0].Admin}
	m.r.Pair = &pair{Links: linkAddresses(a, b)}
	s := newScene(m.t, m.ctx, a.SDK(false), nil, m.r)
	for name, mode := range map[string]client.SiteMode{"logs": client.SiteAsync, "pay": client.SiteSync} {
		_, err := s.c.CreateQueue(m.ctx, name, client.Settings{Site: mode})
		s.ok(err)
	}
	_, err := s.c.CreateTopic(m.ctx, "news", client.TopicSettings{})
	s.ok(err)
	s.subscribe("news", "plant", client.Subscription{Protocol: client.ToHTTP, Endpoint: s.endpoint.URL, Push: client.PushSettings{Agent: new("plant")}})
	traffic := func(part string) {
		s.part = part
		s.ok(awaitReplicated(m.ctx, addressesOf(a)))
		for _, queue := range []string{"logs", "pay"} {
			s.send(queue, 3, 0)
			got := s.receive(queue, 2, maxLock)
			s.delete(got[0])
		}
		s.note(message{Place: "news/plant", ID: s.publish("news", "news", client.PublishOptions{}), Text: "news " + part})
		s.createQueue("created", client.Settings{})
		s.ok(awaitReplicated(m.ctx, addressesOf(a)))
	}
	s.part = beforeTheLink
	s.send("logs", 2, 0)
	if levelOf(m.r.Release) >= api.Level6 {
		(&features{scene: s, servers: a}).filteredMessage("seeded")
	}
	if levelOf(m.r.Release) >= api.Level9 {
		(&features{scene: s, servers: a}).seededSharedBodies()
	}
	if levelOf(m.r.Release) >= api.Level10 {
		(&features{scene: s, servers: a}).queuesSharingBodies()
	}
	a.Link(b)
	traffic("linked")
	a.Run("site", "switch", "--to", "site-2")
	traffic("switched")

	subscribeAt := func(*cluster.Cluster) {}
	if levelOf(m.r.Release) >= api.Level5 {
		subscribeAt = (&features{scene: s, servers: a}).duplicateSubscription()
	}
	b.Run("site", "pause")
	stranded := s.note(message{Place: "logs", Text: "only site 2 had this"})
	stranded.ID, err = b.SDK(false).Queue("logs").Send(m.ctx, stranded.Text)
	s.ok(err)
	a.KillAll() // a paused link still carries metadata
	subscribeAt(b)
	b.KillAll()
	restart(a)
	a.Run("site", "switch", "--to", "site-1", "--force", "--old-site-is-stopped", "--yes")
	subscribeAt(a)
	b.Start(b.Nodes[0])
	b.WaitReady(b.Nodes[0])
	a.Run("site", "resume")
	a.Run("site", "return")
	m.awaitSnapshots(admins)
	if levelOf(m.r.Release) >= api.Level6 {
		(&features{scene: s, servers: b}).interruptedTransfers(a)
	}
	a.Run("site", "switch", "--to", "site-1", "--queue", "logs")
	stopWitness := m.startWitness(a)
	level3 := levelOf(m.r.Release) >= api.Level3
	atSite2 := &features{scene: s, servers: b, issuer: m.issuer}
	var key *accessKey
	if level3 {
		key = atSite2.createKey(adminapi.KeyChange{})
	}
	for _, part := range []string{"returned", "last"} {
		if part == "last" {
			m.awaitSnapshots(admins)
		}
		if level3 {
			s.part = part
			atSite2.mirrored()
		}
		traffic(part)
	}
	a.Run("site", "pause")
	if level3 {
		a.Run("key", "disable", key.ID)
		refused := query{Key: key, Action: "ListQueue"}
		atSite2.add(refused, `"module"`)
		refused.AtSite2 = true
		atSite2.use(refused, `"module"`)
	}
	s.part = "paused"
	s.send("logs", 2, 0)

	m.r.Queries = append(m.r.Queries, []query{
		{
			Path: adminapi.ReconcileSites.Path, Body: toJSON(adminapi.Reconcile{Entries: &api.Reconcile{Bodies: true}}),
			Ignore: []string{"heard"}, wanted: []string{stranded.ID},
		},
		{Action: "PeekMessage", Params: params("queueName", "logs"), wanted: []string{"logs paused 1"}},
		{Action: "PeekMessage", Params: params("queueName", "pay", "state", client.StateLocked), wanted: []string{"pay linked 1"}},
	}...)
	for i := range m.r.Queries {
		recordResponse(m.ctx, m.t, &m.r.Queries[i], addressesOf(a))
	}
	m.r.Time = time.Now().UnixMilli()
	a.Doom(a.Nodes[0])
	b.KillAll()
	a.KillAll()
	stopWitness()
	m.restart = func() [2]addresses {
		m.runWitness()
		restart(a, b)
		a.Run("site", "resume")
		s.ok(awaitReplicated(m.ctx, addressesOf(a)))
		return [2]addresses{addressesOf(a), addressesOf(b)}
	}
}

func linkAddresses(a, b *cluster.Cluster) [2]string {
	const linkAddr = `site: .* addr: "(.*)"`
	return [2]string{setting(a, linkAddr), setting(b, linkAddr)}
}

// mirrored creates queues and topics with state of the levels from 3 on, which the visitor uses after it has switched them to their mirrors.
func (f *features) mirrored() {
	fifo := f.fifoQueue()
	topic, envelopes := f.signedEnvelope()
	f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, adminapi.Subject{Name: fifo}, adminapi.Subject{Name: topic, Topic: true}, adminapi.Subject{Name: envelopes})
	if levelOf(f.r.Release) < api.Level4 {
		return
	}
	f.trustRules()
	numbered, numbering := f.sequenceNumbers()
	f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, adminapi.Subject{Name: numbering, Topic: true})
	for _, queue := range append(f.sharedEnvelope(), numbered, f.pausedQueue(), f.delaysInGroups()) {
		f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, adminapi.Subject{Name: queue})
	}
	if levelOf(f.r.Release) < api.Level5 {
		return
	}
	failing, inbox := f.failedMessages()
	waiting, waited := f.waitingDeadLetter()
	f.r.Pair.Mirrored = append(f.r.Pair.Mirrored,
		[]adminapi.Subject{{Name: failing, Topic: true}, {Name: inbox}, {Name: waiting}, {Name: waited}}...)
	if levelOf(f.r.Release) >= api.Level6 {
		f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, f.splitLinkedQueues()...)
	}
	if levelOf(f.r.Release) >= api.Level7 {
		f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, adminapi.Subject{Name: f.senders()},
			adminapi.Subject{Name: f.webhookSettings(), Topic: true}, adminapi.Subject{Name: f.deletedBacklog(), Topic: true})
	}
	if levelOf(f.r.Release) >= api.Level8 {
		f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, f.mirroredLevel8()...)
	}
	if levelOf(f.r.Release) >= api.Level9 {
		f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, f.replaysFromBeforeTheHistory())
		f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, adminapi.Subject{Name: f.sqsExtensions()})
		f.r.Pair.Mirrored = append(f.r.Pair.Mirrored, f.replaysBehindBacklogs()...)
	}
	if levelOf(f.r.Release) >= api.Level10 {
		f.queuesSharingBodies()
	}
}

// runWitness starts the process of the witness.
func (m *maker) runWitness() (stop func()) {
	cmd := exec.Command(m.binary, "witness", "--addr", m.r.Pair.Witness, "--data-dir", filepath.Join(m.dir, witnessDir))
	require.NoError(m.t, cmd.Start())
	stop = func() {
		cmd.Process.Kill()
		cmd.Wait() // reports the kill
	}
	m.t.Cleanup(stop)
	return stop
}

// startWitness starts the witness of the release and sets it at both sites.
func (m *maker) startWitness(site *cluster.Cluster) (stop func()) {
	l, err := loopback.Listen()
	require.NoError(m.t, err)
	m.r.Pair.Witness = l.Addr().String()
	require.NoError(m.t, l.Close())
	stop = m.runWitness()
	require.NoError(m.t, cluster.Eventually(time.Minute, func() error {
		conn, err := net.Dial("tcp", m.r.Pair.Witness)
		if err != nil {
			return fmt.Errorf("the witness does not listen: %w", err)
		}
		conn.Close()
		_, err = site.Try(m.ctx, "site", "witness", m.r.Pair.Witness, "--code-file", filepath.Join(m.dir, witnessDir, witness.CodeFile), "--yes")
		return err
	}))
	return stop
}
