package random

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/test/support/nodetest"
)

// incidents are short scripts for situations that the usual episodes rarely reach. They take turns.
var incidents = []func(*generator){
	(*generator).lostReplies, (*generator).staleLayouts, (*generator).cancelledRelocations, (*generator).longOutage,
	(*generator).lostSynchronousSite, (*generator).earlyReturnOfOldSite, (*generator).undoneSettings,
	(*generator).unlinkBeforeMetadata, (*generator).latePurges, (*generator).unlinkWithTombstones,
	(*generator).interruptedGathering,
}

// incidentEvery is the distance between the seeds that run an incident.
const incidentEvery = 8

func (g *generator) incident(turn uint64) script {
	incidents[turn%uint64(len(incidents))](g)
	g.steps = slices.Insert(g.steps, 0, step{verb: "jitter", args: arguments{"1ms", g.pick("3ms 5ms 8ms")}})
	g.useBatches()
	return g.script
}

// lostReplies fails the leader of one shard of a queue, while its replies are on their way to another node.
func (g *generator) lostReplies() {
	g.layout, g.nodes = oneCluster, 3
	queue := g.pick("q0 q0 d0")
	g.add("relocate", queue, "a split")
	for range 2 {
		g.add("settle")
		g.add("focus", queue)
		g.add("latency a1 a 75ms")
		g.add("load", queue, "a2 4 1s", inBackground)
		for range 12 {
			g.add("send", queue, "a2", g.protocol(), "1 50", inBackground)
			g.maybe(25, "receive", queue, "a2", g.protocol(), "delete", inBackground)
			g.add("wait 20ms")
		}
		g.add(g.pick("crash silence"), "a1")
		g.add("wait 4s")
	}
}

// undoneSettings lets changes reach the other site only with the mirrors, and their reversals only with the metadata.
func (g *generator) undoneSettings() {
	g.layout, g.nodes = sitesWithWitness, 1
	g.traffic()
	g.add("lag a metadata 1h")
	toggle := func() {
		for _, queue := range g.queues {
			g.add(g.alternate(queue, "pause", "resume"), queue, "a1")
		}
	}
	toggle()
	g.add("wait 300ms")
	g.add(g.pick("cut reject"), "a b")
	toggle()
	g.add("failover b units")
	g.add("wait 3s") // the tasks of the failover end before the records arrive
}

// unlinkBeforeMetadata unlinks a site that has the mirrors of new subscriptions, but not their metadata.
func (g *generator) unlinkBeforeMetadata() {
	g.layout, g.nodes = g.pick(twoSites+" "+sitesWithWitness), 1
	g.topics = append(g.topics, "t1", "t2")
	toggle := func() {
		for _, topic := range g.topics {
			g.add(g.alternate(topic, "unsubscribe", "subscribe"), topic, "a1")
		}
		g.add("wait 300ms")
	}
	toggle()
	g.add("lag a metadata 1h")
	toggle()
	g.add("unlink b")
	g.traffic()
}

// unlinkWithTombstones lets a failover restore subscriptions whose shards the old site has dropped. That site then gets the
// metadata, and is unlinked before it gets the shards.
func (g *generator) unlinkWithTombstones() {
	g.layout, g.nodes = sitesWithWitness, 1
	g.add("lag a metadata 1h")
	for _, topic := range g.topics {
		g.add("unsubscribe", topic, "a1")
	}
	g.add("wait 300ms")
	g.add("reject a b")
	g.add("failover b all")
	g.add("heal")
	g.add("lag a replication 1h")
	g.add("wait 4s")
	g.add("unlink a")
	g.traffic()
}

// latePurges lets purges reach the leader after the forwarding node has timed out, and after newer messages.
func (g *generator) latePurges() {
	g.layout, g.nodes = oneCluster, 3
	for _, queue := range g.queues {
		g.add("focus", queue)
		g.add("send", queue, "a2", g.protocol(), "1 50")
		g.add("latency a1 a2 2s")
		g.add("purge", queue, "a2", g.pick("aws http"))
		g.add("send", queue, "a3", g.protocol(), "3 50")
		g.add("wait 1s")
		g.add("settle")
	}
}

// staleLayouts uses relocated queues through a node that gets the metadata late.
func (g *generator) staleLayouts() {
	g.layout, g.nodes = oneCluster, 3
	g.add("focus metadata")
	for _, queue := range []string{"q0", "q1", "q2", "q3"} {
		late := g.pick("a2 a3")
		g.add("latency a1", late, "1s")
		g.add("relocate", queue, "a", g.pick("split split move"))
		g.add("wait 200ms")
		g.add("send", queue, "a1", g.protocol(), "2 50")
		g.maybe(75, "purge", queue, late, g.pick("aws http"))
		g.add("receive", queue, late, g.protocol(), "delete")
		g.add("heal")
		g.add("wait 2s")
	}
}

// cancelledRelocations interrupts relocations that are at different steps, and cancels them before they continue.
func (g *generator) cancelledRelocations() {
	g.layout, g.nodes = oneCluster, 3
	g.traffic()
	for _, unit := range []string{"q0", "f0", "t0", g.queues[2]} {
		g.add("focus", unit)
		g.add("latency a a 25ms")
		g.add("relocate", unit, "a", g.pick("move move move split"))
		g.add("wait", fmt.Sprint(200+g.IntN(600), "ms"))
		g.add(g.pick("crash silence"), "a1")
		g.add("relocate", unit, "a cancel")
		g.add("wait 2s")
		g.traffic()
		g.add("settle")
	}
}

// longOutage stops a node for longer than any lock. The work that was pending must then continue without a request.
func (g *generator) longOutage() {
	g.layout, g.nodes = oneCluster, 1 // no election replaces the leader that has lost its locks
	for _, stop := range []string{"suspend", "hang-disk", "crash"} {
		for _, name := range []string{"expiry", "slow-endpoint", g.oneOf(applicationNames())} {
			g.add("use", name, 1+g.IntN(1000))
		}
		g.add("wait", fmt.Sprint(500+g.IntN(1500), "ms"))
		g.add(stop, "a1")
		g.add("wait 40s")
		g.add("await-apps")
	}
	g.add("use attachments", 1+g.IntN(1000))
	g.add("use long-term", 1+g.IntN(1000))
	g.add("wait", longTerm)
	g.add("crash a") // which empties the caches
}

// lostSynchronousSite loses the active site for good, so no reconciliation makes up for an early acknowledgement.
func (g *generator) lostSynchronousSite() {
	g.layout, g.nodes = g.pick(twoSites+" "+sitesWithWitness), 1
	g.queues = []string{"s0", "s1", "s2"}
	g.traffic()
	g.add("wait 1s")
	g.add(g.pick("cut cut-one-way"), "a b")
	for _, queue := range g.queues {
		g.maybe(30, "receive", queue, "a1", g.protocol(), "delete")
		g.add("send", queue, "a1", g.protocol(), "2 50")
	}
	g.add("unlink b")
	g.traffic()
}

// earlyReturnOfOldSite starts the old site of a failover while the link is still down. That site has messages in
// several shards of one queue, which reconciliation must restore.
func (g *generator) earlyReturnOfOldSite() {
	g.layout, g.nodes = twoSites, 3
	g.add("relocate q0 a split")
	g.add("settle")
	g.add(g.pick("cut reject"), "a b")
	g.add("send q0", g.node("a"), "aws", 4+g.IntN(8), 50)
	g.traffic()
	g.add("failover b all")
	g.add("check-fenced", g.oneOf(g.queues))
	g.traffic()
}

// checkFenced runs the site that the operator has stopped for a while. It must not serve without the other site.
func (r *run) checkFenced(a arguments) error {
	if len(r.sites) == 1 || r.active == nil || !r.otherSite(r.active).keptStopped {
		return errors.New("the operator has stopped no site")
	}
	old, res := r.otherSite(r.active), r.resource(a[0])
	_ = r.verbs["reject"].run(r, arguments{"a", "b"})
	old.keptStopped = false
	r.startAll(old.machines...)
	<-time.After(availabilityLimit)
	concurrently(old.machines, func(m *machine) {
		r.count("checked: a node of the old site refuses", 1)
		if (caller{r, res, m, "http"}).send(res.newLabel(1)) == nil {
			r.report(finding{"both sites serve", fmt.Sprintf("%s at %v", res.name, m)})
		}
	})
	return r.fenceOtherSite(r.active)
}

// watchNewNodes calls watchMetadata for the processes that have started since the last call.
func (r *run) watchNewNodes(s script, watched map[*nodetest.Node]bool) {
	if slices.ContainsFunc(s.steps, func(s step) bool { return s.verb == "recover" || s.verb == "restore" }) {
		return // these steps go back on purpose
	}
	for _, site := range r.sites {
		for _, n := range site.Nodes() {
			if !watched[n] {
				watched[n] = true
				go r.watchMetadata(n)
			}
		}
	}
}

// watchMetadata checks until the end of the run that the metadata of a process never goes back.
func (r *run) watchMetadata(n *nodetest.Node) {
	for last := uint64(0); ; {
		changed := n.MetadataCache.Changed()
		version := n.MetadataCache.Table().Version()
		if version < last {
			r.report(finding{"metadata goes back", fmt.Sprintf("node %d: from version %d to %d", n.ID, last, version)})
		}
		last = version
		select {
		case <-changed:
		case <-r.t.Context().Done():
			return
		}
	}
}
