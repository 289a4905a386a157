package sim

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
)

// fault is one kind of fault, which is injected repeatedly. It has its own random stream for its times and choices, so disabling one
// kind does not change when the others are injected.
type fault struct {
	w      *world
	site   *site // where it is injected
	name   string
	rng    stream
	lo, hi time.Duration // range of the pause between two injections
	inject func(f *fault)
	group  string // faults of a group are enabled together; "" for the ordinary faults

	old       *oldCopy // the copy that the fault "stale" restores next
	triesLeft int      // how many more times it may poll for a safe moment
}

// membersGroup is the group of faults that change the membership of sets.
const membersGroup = "membership"

// relocationGroup is the group of faults that target relocations.
const relocationGroup = "relocation"

// storageGroup is the group of faults that damage stored data. In Config.Faults the name of a group enables all its faults.
const storageGroup = "storage"

// faultKinds lists all faults. The pauses are chosen so that each fault is injected a few times in the 20 seconds of a run. The
// names are released, because "cmq sim --faults" takes them, and they also seed the faults' random streams.
func faultKinds() []fault {
	const s, ms = time.Second, time.Millisecond
	return append([]fault{
		{name: "crash", lo: 1 * s, hi: 7 * s, inject: (*fault).crash},
		{name: "powercut", lo: 4 * s, hi: 14 * s, inject: (*fault).powerCut},
		{name: "off", lo: 6 * s, hi: 20 * s, inject: (*fault).off},
		{name: "pause", lo: 1 * s, hi: 6 * s, inject: (*fault).pause},
		{name: "cut", lo: 1 * s, hi: 8 * s, inject: (*fault).partition},
		{name: "away", lo: 8 * s, hi: 20 * s, inject: (*fault).away},
		{name: "zone", lo: 5 * s, hi: 15 * s, inject: (*fault).zone},
		{name: "two", lo: 4 * s, hi: 12 * s, inject: (*fault).two},
		{name: "replicas", lo: 2 * s, hi: 12 * s, inject: (*fault).replicas},
		{name: "oneway", lo: 1 * s, hi: 8 * s, inject: (*fault).oneWay},
		{name: "onelink", lo: 9 * s, hi: 25 * s, inject: (*fault).oneLink}, // one injection ends before the next
		{name: "mtu", lo: 12 * s, hi: 25 * s, inject: (*fault).wrongMTU},   // likewise
		{name: "loss", lo: 1 * s, hi: 5 * s, inject: (*fault).loss},
		{name: "duplicate", lo: 1 * s, hi: 5 * s, inject: (*fault).duplicate},
		{name: "stall", lo: 1 * s, hi: 5 * s, inject: (*fault).stallConnections},
		{name: "reorder", lo: 1 * s, hi: 5 * s, inject: (*fault).reorder},
		{name: "delay", lo: 1 * s, hi: 5 * s, inject: (*fault).delay},
		{name: "clock", lo: 1 * s, hi: 4 * s, inject: (*fault).clock},
		{name: "slowdisk", lo: 1 * s, hi: 5 * s, inject: (*fault).slowDisk},
		{name: "syncerror", lo: 1 * s, hi: 6 * s, inject: (*fault).syncError},
		{name: "fulldisk", lo: 3 * s, hi: 12 * s, inject: (*fault).fullDisk},
		{name: "smalldisk", lo: 3 * s, hi: 12 * s, inject: (*fault).smallDisk},
		{name: "transfer", lo: 300 * ms, hi: 3 * s, inject: (*fault).transfer},
		{name: "forget", lo: 2 * s, hi: 10 * s, inject: (*fault).forget},
		{name: "lostreply", lo: 1 * s, hi: 5 * s, inject: (*fault).lostReply},
		{name: "ambush", lo: 300 * ms, hi: 2 * s, inject: (*fault).armAmbush, group: relocationGroup},
		{name: "members", lo: 3 * s, hi: 10 * s, inject: (*fault).members, group: membersGroup},
	}, slices.Concat(storageKinds(), siteKinds(), operationKinds())...)
}

// FaultNames lists the names of all faults and of their groups.
func FaultNames() []string {
	var names []string
	for _, k := range faultKinds() {
		names = append(names, k.name)
	}
	return append(names, storageGroup, membersGroup, relocationGroup, sitesGroup, operationsGroup)
}

// allowed reports whether the configuration permits this kind of fault.
func (k *fault) allowed(cfg *Config) bool {
	if (k.group == sitesGroup || k.group == operationsGroup) && !cfg.Sites {
		return false
	}
	if (k.group == storageGroup || k.group == membersGroup) && cfg.Nodes != replicationFactor || k.name == "zone" && cfg.Nodes <= replicationFactor {
		return false // smaller clusters may have no other copy of lost data; in larger ones the controller already moves replicas
	}
	if (k.name == "two" || k.name == "replicas") && cfg.Nodes < api.MaxReplicas {
		return false
	}
	if cfg.Faults == nil {
		return true
	}
	return slices.Contains(cfg.Faults, k.name) || k.group != "" && slices.Contains(cfg.Faults, k.group)
}

// makeFaults chooses the faults of the seed. Each allowed kind is enabled with a probability of one half.
func (w *world) makeFaults() {
	for _, k := range faultKinds() {
		f := k
		f.w, f.site, f.rng = w, w.home(), newStream(w.cfg.Seed, "fault "+k.name)
		on := f.rng.chance(50)
		if k.group == relocationGroup { // few seeds have relocations, so most of those get this fault
			on = w.knobs.relocates && (on || f.rng.chance(50))
		}
		if w.knobs.crowdedDisks && k.name == "rot" { // so that repairs compete for the space too
			on = true
		}
		if w.pair != nil {
			on = w.pair.enables(&f, on)
		}
		if !on || !k.allowed(&w.cfg) {
			continue
		}
		w.faults = append(w.faults, &f)
	}
}

// firstInjection is the latest time of a fault's first injection, so that short runs see every fault that they enable.
const firstInjection = 3 * time.Second

// schedule schedules the next injection.
func (f *fault) schedule() {
	pause := f.rng.between(f.lo, f.hi)
	if f.w.stats.faults[f.name] == 0 {
		pause = f.rng.between(firstInjection/10, firstInjection)
	}
	f.w.after(pause, func() {
		if f.w.phase != loading {
			return
		}
		if f.site.lost {
			f.site = f.site.other
		}
		if f.group == "" {
			f.countInjection()
		}
		f.triesLeft = damageTries
		f.inject(f)
		f.schedule()
	})
}

// countInjection counts an injection. schedule calls it for the ordinary faults. Faults in a group call it themselves, when they
// really take effect.
func (f *fault) countInjection() { f.w.stats.faults[f.name]++ }

func (f *fault) logf(format string, args ...any) {
	f.w.trace.mix(9, uint64(f.w.now), uint64(len(f.name)))
	f.w.trace.logf(f.w.now, "FAULT "+f.name+": "+format, args...)
}

func (f *fault) node() *node { return pick(f.rng, f.site.nodes) }

func (f *fault) set() api.SetID { return pick(f.rng, f.site.firstSets()) }

// leader returns the leader of a random set in half of the cases, if there is a leader, and otherwise a random node.
func (f *fault) leader() *node {
	n, id := f.node(), f.set()
	if f.rng.chance(50) {
		for _, x := range f.site.nodes {
			if p := x.replica(id); x.serves() && p != nil && p.r.Leading() {
				return x
			}
		}
	}
	return n
}

// later calls undo after d, unless the load phase has ended by then. The end of the load phase heals the faults itself.
func (f *fault) later(d time.Duration, undo func()) {
	f.w.after(d, func() {
		if f.w.phase == loading {
			undo()
		}
	})
}

// crash kills a node's process or cuts its power. It does so at once, during one of the next disk operations, or between a write and
// its sync. In some cases the node crashes again during recovery.
func (f *fault) crash() {
	n, mode := f.node(), pick(f.rng, vfs.CrashModes())
	k, again, when := 1+f.rng.IntN(12), f.rng.IntN(10), f.rng.IntN(3)
	f.logf("node %d, %v, %s", n.id, mode, [...]string{"now", "at operation " + sprint(k), "before a sync"}[when])
	if again < 3 {
		n.recoveryCrash = 1 + f.rng.IntN(8)
	}
	if !n.up {
		return
	}
	n.crashMode = mode
	switch when {
	case 0:
		n.kill(mode, "crash")
		if mode == vfs.KillProcess {
			n.notifyPeersOfExit()
		}
	case 1:
		n.armCrash(k, false, mode)
	case 2:
		n.armCrash(1+k/4, true, pick(f.rng, []vfs.CrashMode{vfs.KeepSectors, vfs.Torn, vfs.Torn}))
	}
}

// powerCut cuts the power of all nodes within 20 ms.
func (f *fault) powerCut() {
	f.logf("all nodes")
	for _, n := range f.site.nodes {
		mode := pick(f.rng, vfs.CrashModes()[1:])
		f.w.after(f.rng.skewedLow(0, 20*time.Millisecond), func() { n.kill(mode, "power cut") })
	}
}

// off switches all nodes off for up to 30 days. Only their wall clocks advance by that time.
func (f *fault) off() {
	d := f.rng.between(time.Hour, 30*24*time.Hour)
	f.logf("all nodes for %v", d)
	for _, n := range f.w.nodes {
		n.kill(pick(f.rng, vfs.CrashModes()[1:]), "off")
	}
	f.w.offTime += d
}

func (f *fault) pause() {
	f.pauseNode(f.leader(), f.rng.skewedLow(50*time.Millisecond, 4*time.Second))
}

// pauseNode suspends a node's process for the time d.
func (f *fault) pauseNode(n *node, d time.Duration) {
	f.logf("node %d for %v", n.id, d)
	inc := n.incarnation
	n.pause()
	f.w.after(d, func() {
		if n.incarnation == inc {
			n.resume()
		}
	})
}

// partition cuts links in both directions: between one node and all others, between two nodes, or between all nodes.
func (f *fault) partition() {
	var pairs []nodePair
	shape, a, b := f.rng.IntN(4), f.leader(), f.node()
	for _, x := range f.site.nodes {
		for _, y := range f.site.nodes {
			if x == y {
				continue
			}
			switch {
			case shape == 0, shape <= 2 && (x == a || y == a), shape == 3 && (x == a && y == b || x == b && y == a):
				pairs = append(pairs, nodePair{x.id, y.id})
			}
		}
	}
	f.cutLinks(pairs, f.briefDuration())
}

// away isolates one node for so long that the others drop the log entries it needs, and must send it a snapshot afterwards. In half
// of the cases its outgoing links are cut a moment after its incoming links. If the node leads, the others then store its last
// entries without its knowledge.
func (f *fault) away() {
	n, d := f.leader(), f.rng.between(4*time.Second, 9*time.Second)
	var in, out []nodePair
	for _, x := range f.site.nodes {
		if x != n {
			in, out = append(in, nodePair{x.id, n.id}), append(out, nodePair{n.id, x.id})
		}
	}
	f.cutLinks(in, d)
	longer := time.Duration(f.rng.IntN(2)) * f.rng.between(10*time.Millisecond, 300*time.Millisecond)
	f.later(longer, func() { f.cutLinks(out, d-longer) })
	f.later(time.Second, n.quorumLost)
}

// oneWay cuts a random subset of the directed links.
func (f *fault) oneWay() {
	var pairs []nodePair
	for _, x := range f.site.nodes {
		for _, y := range f.site.nodes {
			if x != y && f.rng.chance(30) {
				pairs = append(pairs, nodePair{x.id, y.id})
			}
		}
	}
	f.cutLinks(pairs, f.briefDuration())
}

func (f *fault) briefDuration() time.Duration {
	return f.rng.skewedLow(100*time.Millisecond, 4*time.Second)
}

func (f *fault) cutLinks(pairs []nodePair, d time.Duration) {
	f.logf("%v for %v", pairs, d)
	for _, p := range pairs {
		f.w.net.cut(p.from, p.to)
	}
	for after := 700 * time.Millisecond; after < min(d, time.Second); after += 100 * time.Millisecond {
		f.later(after, func() { f.notifySilence(pairs) })
	}
	f.later(d, func() {
		for _, p := range pairs {
			f.w.net.heal(p.from, p.to)
		}
	})
}

// notifySilence tells both ends of each cut link that the other end does not answer.
func (f *fault) notifySilence(pairs []nodePair) {
	for _, p := range pairs {
		f.w.node(p.from).peerSilent(p.to)
		f.w.node(p.to).peerSilent(p.from)
	}
}

func (f *fault) loss() {
	p, d := 1+f.rng.IntN(25), f.rng.between(200*time.Millisecond, 3*time.Second)
	f.logf("%d %% for %v", p, d)
	f.w.net.loss = p
	f.later(d, func() { f.w.net.loss = 0 })
}

func (f *fault) duplicate() {
	p, d := 1+f.rng.IntN(25), f.rng.between(200*time.Millisecond, 3*time.Second)
	f.logf("%d %% for %v", p, d)
	f.w.net.duplicate = p
	f.later(d, func() { f.w.net.duplicate = 0 })
}

func (f *fault) reorder() {
	d := f.rng.between(200*time.Millisecond, 3*time.Second)
	f.logf("for %v", d)
	f.w.net.reorder = true
	f.later(d, func() { f.w.net.reorder = false })
}

func (f *fault) delay() {
	extra, d := f.rng.skewedLow(5*time.Millisecond, 400*time.Millisecond), f.rng.between(200*time.Millisecond, 3*time.Second)
	f.logf("up to %v for %v", extra, d)
	f.w.net.extra = extra
	f.later(d, func() { f.w.net.extra = 0 })
}

// clock makes a node's wall clock jump, and changes the rate of its monotonic clock from its next start on.
func (f *fault) clock() {
	n := f.node()
	n.offset = f.rng.between(-2*time.Second, 2*time.Second)
	if f.rng.chance(30) {
		n.offset = f.rng.between(-24*time.Hour, 24*time.Hour)
	}
	f.w.wallClocksWrong = true
	n.nextPPM = int64(f.rng.IntN(401)) - 200
	f.logf("node %d wall clock off by %v", n.id, n.offset)
}

func (f *fault) slowDisk() {
	n, factor, d := f.node(), 5+f.rng.IntN(200), f.rng.between(200*time.Millisecond, 3*time.Second)
	f.logf("node %d, %d times slower for %v", n.id, factor, d)
	n.slowFactor = factor
	f.later(d, func() { n.slowFactor = 1 })
}

func (f *fault) syncError() {
	n := f.node()
	f.logf("node %d, next sync", n.id)
	if n.up {
		n.syncFailing = true
		n.disk.FailSyncs(1)
	}
}

func (f *fault) fullDisk() {
	filled := f.maybeFillSite()
	if filled {
		return
	}
	n, room, d := f.node(), f.rng.Int64N(64<<10), f.rng.between(200*time.Millisecond, 2*time.Second)
	f.logf("node %d has %d bytes left for %v", n.id, room, d)
	n.fillDisk(room)
	f.later(d, n.freeDisk)
}

func (n *node) fillDisk(room int64) {
	n.diskFull = true
	n.disk.SetBudget(n.disk.Used() + room)
}

func (n *node) freeDisk() {
	n.diskFull = n.diskSize > 0
	n.disk.SetBudget(n.diskSize)
}

// smallDisk permanently limits one node to little free space. In the end the node must hold all remaining data, in the space that it
// frees by itself.
func (f *fault) smallDisk() {
	n, room := f.node(), 256<<10+f.rng.Int64N(512<<10)
	if slices.ContainsFunc(f.site.nodes, func(n *node) bool { return n.diskSize >= 0 }) || len(f.site.nodes) < 3 {
		return
	}
	f.logf("node %d has %d bytes left", n.id, room)
	n.diskSize = n.disk.Used() + room
	n.freeDisk()
}

// transfer asks the leader of a set to transfer its leadership.
func (f *fault) transfer() {
	id := f.set()
	f.logf("set %d", id)
	for _, n := range f.site.nodes {
		n.exec(func() {
			if p := n.replica(id); n.serves() && p != nil && p.r.Leading() {
				p.r.Transfer(n.now())
				p.drive()
			}
		})
	}
}

// forget makes a node's replicas purge their old log files from the disk, as set 0 does after its log has contained a secret.
func (f *fault) forget() {
	n := pick(f.rng, f.site.nodes)
	f.logf("node %d", n.id)
	n.exec(func() {
		if !n.serves() {
			return
		}
		for _, p := range n.replicas {
			p.r.PurgeLog()
			if !p.drive() {
				return
			}
		}
	})
}

func (f *fault) lostReply() {
	p, d := 5+f.rng.IntN(40), f.rng.between(200*time.Millisecond, 3*time.Second)
	f.logf("%d %% for %v", p, d)
	f.w.lostReplyPercent = p
	f.later(d, func() { f.w.lostReplyPercent = 0 })
}
