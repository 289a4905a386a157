package random

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// generator writes a script as a few episodes. Independent random steps would rarely combine a fault with the requests
// that it endangers, so an episode gives the outline of an incident, and chance fills in the rest.
type generator struct {
	*rand.Rand
	script
	queues, topics []string
	keys           int
	changed        map[string]bool
}

// backlogEpisodes are whole scripts, by the remainder of the seed. To save time, they run without the usual applications.
var backlogEpisodes = [2 * fullDiskEvery]func(*generator){
	19: (*generator).fullDiskAtLinkedSite, // costs as much as four other runs, so it is not among the default seeds
	7:  (*generator).memoryShortage, 23: (*generator).memoryShortage,
	11: (*generator).fullDiskUntilMerge, 27: (*generator).fullDiskUntilMerge,
	29: (*generator).failingPushesOnFullDisks,
}

func generate(seed uint64) script {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), changed: map[string]bool{}}
	g.queues, g.topics = []string{"q0", "f0", g.pick("q1 d0")}, []string{"t0", "n0"}
	if episode := backlogEpisodes[seed%(2*fullDiskEvery)]; episode != nil {
		episode(g)
		g.strikeDuringTraffic()
		g.useBatches()
		return g.script
	}
	if seed%incidentEvery == 0 {
		return g.incident(seed / incidentEvery)
	}
	switch n := g.IntN(25); {
	case seed%fullDiskEvery == fullDiskEvery-1:
		g.layout, g.nodes = oneCluster, 4+g.IntN(3)
		g.fullDiskBesideEmptyOnes()
	case n >= 22:
		g.layout, g.nodes = oneCluster, []int{3, 5, 5}[g.IntN(3)]
		g.disaster()
	case n >= 20:
		g.layout, g.nodes = oneCluster, 5
		g.traffic()
		g.suspendedMajority("a")
	case n < 11:
		g.layout, g.nodes = oneCluster, []int{1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5, 7}[g.IntN(16)]
		g.traffic()
		if g.nodes >= 5 && g.chance(50) {
			g.twoFailuresOfFive()
		}
		for range 1 + g.IntN(3) {
			g.clusterEpisode()
		}
		if g.chance(30) {
			g.protections()
		} else if g.nodes >= 3 && g.chance(60) {
			g.faultUnderSteadyLoad("a")
		}
	case n < 19: // small sites are cheap, and many resources try many orders of changes in one run
		g.layout, g.nodes = g.pick(twoSites+strings.Repeat(" "+sitesWithWitness, 4)), 1
		g.queues = append(g.queues, "s0", "q2", "q3")
		g.topics = append(g.topics, "t1", "t2", "t3", "t4", "t5", "t6", "t7", "n1")
		g.add("settle")
		switch {
		case g.layout == sitesWithWitness && g.chance(25):
			g.undoneDeletions()
		case g.layout == sitesWithWitness && g.chance(25):
			g.failoverWhileConnected()
		default:
			g.siteIncident()
		}
	default:
		g.layout, g.nodes = g.pick(twoSites+" "+sitesWithWitness), 3
		g.queues = append(g.queues, "s0")
		g.clusterEpisode()
		g.add("settle")
		g.siteIncident()
	}
	if g.layout == oneCluster && g.chance(20) {
		g.finalizeSomewhere()
	}
	g.strikeDuringTraffic()
	g.useBatches()
	g.useApplications(seed)
	g.splitLinkedQueues()
	return g.script
}

func (g *generator) oneOf(list []string) string { return list[g.IntN(len(list))] }
func (g *generator) pick(words string) string   { return g.oneOf(strings.Fields(words)) }
func (g *generator) chance(percent int) bool    { return g.IntN(100) < percent }
func (g *generator) protocol() string           { return g.pick("aws aws http tcp") }
func (g *generator) node(site string) string    { return fmt.Sprint(site, 1+g.IntN(g.nodes)) }
func (g *generator) unit() string               { return g.oneOf(slices.Concat(g.queues, g.topics)) }

func (g *generator) site() string {
	if g.layout == oneCluster {
		return "a"
	}
	return g.pick("a b")
}

func (g *generator) add(words ...any) {
	s, err := g.parseStep(strings.Fields(fmt.Sprintln(words...)))
	if err != nil {
		panic(fmt.Sprint("BUG: ", words, err))
	}
	g.steps = append(g.steps, s)
}

func (g *generator) maybe(percent int, words ...any) {
	if g.chance(percent) {
		g.add(words...)
	}
}

func (g *generator) revocation() string {
	return []string{"revoke", "block", "revoke", "narrow-rule"}[len(g.steps)%4]
}

func (g *generator) newKey() string {
	g.keys++
	return fmt.Sprint("k", g.keys)
}

// traffic adds requests about messages, some of which overlap the next steps.
func (g *generator) traffic() {
	for range 3 + g.IntN(6) {
		at, mark, count, size := g.node(g.site()), g.oneOf([]string{"", inBackground}), 1+g.IntN(5), g.pick("50 50 3000")
		if g.chance(5) {
			count, size = 1, g.pick("60000 250000 250000 1000000")
		}
		switch g.IntN(5) {
		case 0, 1:
			g.add("send", g.oneOf(g.queues), at, g.protocol(), count, size, mark)
		case 2:
			g.add("publish", g.oneOf(g.topics), at, g.pick("red red red blue"), size, mark)
		default:
			g.add("receive", g.unit(), at, g.protocol(), g.pick("delete delete keep"), mark)
		}
	}
}

// changes gives each queue and topic a chance of a change, which mostly goes to the given site.
func (g *generator) changes(percent int, site string) {
	at := func() string { return g.node(g.oneOf([]string{site, site, site, g.site()})) }
	for i, queue := range g.queues {
		switch setting := []string{"visibility", "delay", "max-size"}[i/2%3]; {
		case !g.chance(percent):
		case i%2 == 0:
			g.add(g.alternate(queue, "pause", "resume"), queue, at())
		default:
			g.add("set", queue, at(), setting, g.alternate(queue, "high", "low"))
		}
	}
	for _, topic := range g.topics {
		g.maybe(percent/2, "publish", topic, at(), "red 50")
	}
	g.maybe(80, "wait 300ms") // after that, an unsubscribe does not excuse the loss of these messages
	for _, topic := range g.topics {
		g.maybe(percent/5, "filter", topic, at(), g.oneOf(colors))
		if g.chance(percent) {
			g.add(g.alternate(topic, "unsubscribe", "subscribe"), topic, at())
		}
	}
}

// alternate returns the two words in turn for each resource, so that most changes undo the one before.
func (g *generator) alternate(resource, first, second string) string {
	g.changed[resource] = !g.changed[resource]
	if g.changed[resource] {
		return first
	}
	return second
}

func (g *generator) linkFault(x, y string) {
	switch verb := g.pick("cut cut cut cut-one-way reject stall narrow latency"); verb {
	case "narrow":
		g.add(verb, x, y, g.pick("2000 8000 20000"))
	case "latency":
		g.add(verb, x, y, g.pick("5ms 25ms 75ms"))
	default:
		g.add(verb, x, y)
	}
}

func (g *generator) fault(site string) {
	victim := g.oneOf([]string{site + "1", g.node(site)})
	switch g.IntN(8) {
	case 0, 1:
		g.add(g.pick("crash silence hang-disk"), victim)
	case 2: // a power failure
		g.add(g.pick("silence hang-disk"), victim)
		g.add("wait 50ms")
		g.add("crash", victim)
	case 3:
		g.add("crash", site)
		g.add("start", g.oneOf([]string{site, site, victim}))
	case 4, 5:
		g.linkFault(victim, site)
	default:
		g.linkFault(g.node(site), victim)
	}
}

func (g *generator) clusterEpisode() {
	switch site, n := g.site(), g.IntN(29); {
	case g.nodes >= 5 && g.chance(50):
		g.lostSet(site)
	case n < 8 || g.nodes < 3:
		g.faultsUnderLoad(site)
	case n < 14:
		g.requestsBesideBrokenLink(site)
	case n < 15:
		g.burstOnNarrowLink(site)
	case n < 20:
		g.maintenance(site)
	case n < 26:
		g.faultyMachine(site)
	default:
		g.suspendedProcess(site)
	}
	g.add("heal")
	g.maybe(70, "wait", g.pick("100ms 1s 2s"))
}

func (g *generator) faultsUnderLoad(site string) {
	g.add("focus", g.oneOf([]string{"metadata", g.unit(), g.unit()}))
	for range 1 + g.IntN(2) {
		g.traffic()
		g.maybe(40, "relocate", g.unit(), site, g.pick("move move split merge"))
		g.maybe(50, "wait", g.pick("1ms 30ms 500ms"))
		g.fault(site)
	}
	g.changes(15, site)
	g.traffic()
	if g.chance(30) {
		key := g.newKey()
		g.add(g.revocation(), key, g.node(site))
		g.maybe(30, "restart", g.node(site))
		g.add("check-revoked", key)
	}
	g.maybe(15, g.pick("restart replace-disk"), g.node(site))
	g.maybe(80, "check-available", g.oneOf(g.queues))
}

// faultUnderSteadyLoad sends often and long enough for thrifty replication, so that the fault comes while the leader
// holds entries back from some followers.
func (g *generator) faultUnderSteadyLoad(site string) {
	queue := g.pick("q9 f9") // no earlier step has split it or changed its settings
	g.add("focus", queue)
	g.add("send", queue, site+"1", g.protocol(), "50 50", inBackground)
	g.add("wait 7ms")
	g.add("send", queue, g.node(site), g.protocol(), "50 50", inBackground)
	g.add("wait", fmt.Sprint(750+g.IntN(100), "ms"))
	g.add("receive", queue, g.node(site), g.protocol(), "delete", inBackground)
	g.maybe(15, "relocate", queue, site, "move")
	switch g.IntN(4) {
	case 0:
		g.add(g.pick("restart replace-disk"), g.node(site))
	case 1:
		g.add(g.pick("crash silence hang-disk"), site+g.pick("2 3"))
	default:
		g.fault(site)
	}
	g.add("wait 300ms")
	g.add("check-available", queue)
}

// lostSet takes two replicas from the set of a queue, which must then continue elsewhere.
func (g *generator) lostSet(site string) {
	queue, survivor, first := g.oneOf(g.queues), site+"4", 1+g.IntN(2)
	g.add("focus", queue)
	g.traffic()
	g.maybe(30, "relocate", queue, site, g.pick("move split"))
	g.maybe(50, "wait", g.pick("1ms 30ms 500ms"))
	g.add(g.pick("crash silence hang-disk"), fmt.Sprint(site, first))
	g.add(g.pick("crash silence hang-disk"), fmt.Sprint(site, first+1))
	g.add("check-available", queue)
	g.traffic()
	g.maybe(50, "purge", queue, survivor, g.pick("aws http"))
	g.changes(30, site)
	g.add("send", queue, survivor, g.protocol(), "3 50")
	g.add("heal")
	g.add("receive", queue, site+"2", g.protocol(), "delete")
	g.traffic()
}

// requestsBesideBrokenLink breaks one link of a leader, so that requests are repeated on another route.
func (g *generator) requestsBesideBrokenLink(site string) {
	queue, leader, other := g.oneOf(g.queues), site+"1", fmt.Sprint(site, 2+g.IntN(g.nodes-1))
	subject := g.oneOf([]string{queue, "metadata"})
	g.add("focus", subject)
	switch g.IntN(3) {
	case 0:
		g.add("cut", other, leader)
	case 1: // requests arrive after they were given up, but before their cancellations
		g.add("latency", other, leader, g.pick("1500ms 2s"))
	default:
		g.linkFault(other, leader)
	}
	if subject == "metadata" {
		key := g.newKey()
		g.add(g.revocation(), key, g.node(site))
		g.add("check-revoked", key)
		g.changes(20, site)
		g.add("wait", g.pick("1ms 4s 4s"))
		g.add("check-revoked", key)
	}
	g.maybe(80, "purge", queue, other, g.pick("aws http"))
	g.maybe(40, "receive", queue, other, g.protocol(), "delete")
	g.add("send", queue, g.node(site), g.protocol(), "3 50")
	g.maybe(40, "check-available", queue)
	g.maybe(50, "wait 1s")
}

func (g *generator) burstOnNarrowLink(site string) {
	queue, node := g.oneOf(g.queues), g.node(site)
	g.add("narrow", node, site, 1000)
	g.add("load", queue, node, g.pick("200 600"), "15s", inBackground)
	g.add("load", queue, node, 2000, "2s", inBackground)
	g.add("wait 3s")
	g.add("check-available", g.oneOf(g.queues))
}

// maintenance replaces or restarts nodes that have a backlog.
func (g *generator) maintenance(site string) {
	g.add("send", g.oneOf(g.queues), g.node(site), "tcp", g.pick("12 20"), 100_000)
	g.maybe(70, "wait 32s") // until the replicas have a snapshot
	for range 1 + g.IntN(2) {
		node := g.node(site)
		g.maybe(80, "narrow", node, site, g.pick("2000 2000 3000 20000"))
		g.add(g.pick("replace-disk replace-disk replace-disk replace-node restart"), node)
		if g.chance(20) {
			g.traffic()
			g.fault(site)
		} else {
			g.add("await-copies", site)
		}
	}
}

// protections begins to turn encryption on, and reports backups around a fault.
func (g *generator) protections() {
	g.add("encrypt", g.node("a"))
	g.traffic()
	g.add("relocate", g.unit(), "a", g.pick("move split"))
	g.add("report-backup a")
	g.fault("a")
	g.maybe(50, "report-backup a")
	g.traffic()
}

// failoverWhileConnected forces a failover although only the copy of the metadata is stuck.
func (g *generator) failoverWhileConnected() {
	g.add("lag a metadata 1h")
	g.changes(80, "a")
	g.changes(60, "a")
	g.traffic()
	g.add("failover b", g.pick("all units units"))
	g.add("wait 1s")
	g.changes(60, "a")
	g.traffic()
}

// siteIncident separates the sites while their streams are at different points, and lets the operator react.
func (g *generator) siteIncident() {
	active, standby := "a", "b"
	clients := func(percent int, site string) {
		g.changes(percent, site)
		g.traffic()
	}
	clients(50, active)
	if g.chance(25) {
		active, standby = standby, active
		g.add("switch", active, g.pick("all units"))
		g.add("settle")
	}
	g.add("wait 300ms")
	g.maybe(75, "lag", active, "metadata 1h")
	g.maybe(25, "lag", g.site(), g.oneOf(slices.Sorted(maps.Keys(linkServices))), g.pick("200ms 2s 1h"))
	if g.chance(20) {
		g.linkFault(active, standby)
	}
	clients(70, active)
	g.maybe(70, "wait 300ms")
	g.separateSites(active, standby)
	g.maybe(20, g.revocation(), g.newKey(), g.node(g.site()))
	clients(50, active)
	g.maybe(30, "check-available", g.oneOf(g.queues))
	if g.chance(80) {
		g.add("failover", standby, g.pick("all units"))
		clients(25, standby)
	} else {
		g.maybe(60, "go-on", active)
	}
	g.maybe(30, "check-available", g.oneOf(g.queues))
	if g.chance(15) {
		g.fault(g.site())
	}
	g.maybe(10, "failover", active, "all")
	g.endSiteIncident(active, standby)
	g.traffic()
}

func (g *generator) separateSites(active, standby string) {
	switch g.IntN(10) {
	case 0:
		g.add(g.pick("crash silence"), g.site())
	case 1:
		g.add("link", g.site(), "pause")
	default:
		g.add(g.pick("cut cut-one-way reject reject"), active, standby)
	}
	if g.layout == sitesWithWitness {
		g.maybe(10, g.oneOf([]string{"crash", "cut " + g.site()}), "w")
	}
}

func (g *generator) endSiteIncident(old, promoted string) {
	if g.chance(20) {
		g.add("unlink", g.oneOf([]string{old, promoted, promoted}))
		return
	}
	if g.chance(45) { // the old site learns of the failover, but the new site is lost before it has sent its data
		g.add("heal")
		g.add("lag", old, "replication 1h")
		g.add("wait", g.pick("1s 4s"))
		g.add("reject a b")
		g.add(g.oneOf([]string{"unlink " + old, "failover " + old + " all"}))
	}
	g.add("heal")
	g.maybe(40, "switch", g.site(), g.pick("all units"))
}

// splitLinkedQueues splits and merges standard queues at either site, just before the events that concern both sites.
func (g *generator) splitLinkedQueues() {
	if g.layout == oneCluster || (g.nodes == 1 && g.chance(50)) {
		return
	}
	steps := g.steps
	g.steps, g.nodes = nil, 3 // a single node has only one set
	events := strings.Fields("settle lag cut cut-one-way reject link switch failover go-on unlink heal")
	standard := slices.DeleteFunc(slices.Clone(g.queues), func(q string) bool { return q == "f0" })
	for _, s := range steps {
		if slices.Contains(events, s.verb) && g.chance(50) {
			queue := g.oneOf([]string{"q0", g.oneOf(standard)})
			g.add("relocate", queue, g.site(), g.pick("split split split merge"))
			g.maybe(70, "busy", queue, g.site(), g.protocol(), g.pick("10ms 30ms"))
		}
		g.steps = append(g.steps, s)
	}
}
