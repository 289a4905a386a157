package random

import (
	"errors"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/ops/recovery"
)

// rollback is a recovery or a restore, which has taken some resources back in time.
type rollback struct {
	period    // whose requests may have lost their effects
	resources []*resource
}

// canRollBack refuses the situations for which the runbooks have further steps.
func (r *run) canRollBack() error {
	special := func(m *machine) bool { return m.keys != nil || m.emptiedAt != 0 }
	if len(r.sites) > 1 || r.unlinked || slices.ContainsFunc(r.nodes(), special) {
		return errors.New("the step needs one site, whose disks are complete and not encrypted")
	}
	return nil
}

// recoverFrom loses the other replicas of a resource's set, and follows docs/runbooks/majority-lost.md.
func (r *run) recoverFrom(a arguments) error {
	if err := r.canRollBack(); err != nil {
		return err
	}
	last, sets := r.machine(a[1]), r.site(a[1]).setsOf(a[0])
	if len(sets) == 0 || !last.holds(sets[0]) || len(sets[0].Replicas) == 1 {
		return errors.New("the node does not have one of several replicas")
	}
	survivors := slices.DeleteFunc(r.nodes(), func(m *machine) bool { return m != last && m.holds(sets[0]) })
	r.crashAll(r.nodes()...)
	r.platform.endFaults(r.nodes())
	plan := r.platform.recoverTogether(survivors)
	r.startNewCluster(survivors)
	affected := slices.DeleteFunc(slices.Clone(r.resources), func(res *resource) bool { return !res.namedIn(plan) })
	r.rollbacks = append(r.rollbacks, rollback{period{r.troubleBegan() - r.limits.transit, r.now()}, affected})
	return nil
}

// namedIn reports whether "cmq recover" says that the resource may lack messages.
func (res *resource) namedIn(plan *recovery.Plan) bool {
	for _, set := range plan.Sets {
		for _, subject := range res.subjects() {
			if slices.ContainsFunc(set.Affected, func(a recovery.Resource) bool { return a.Name == subject.Name }) {
				return true
			}
		}
	}
	return false
}

// startNewCluster starts the nodes that have the data, and then the others with empty disks.
func (r *run) startNewCluster(survivors []*machine) {
	start := func(m *machine) {
		r.platform.startWithBalancing(m)
		m.down, m.startedAt = false, r.now()
	}
	r.faults = nil
	for _, m := range survivors {
		start(m)
	}
	for _, m := range r.nodes() {
		if m.down {
			r.platform.emptyDisk(m)
			m.emptiedAt = r.now()
			start(m)
		}
	}
}

// createBackup is "cmq backup create".
func (r *run) createBackup(a arguments) error {
	if err := r.canRollBack(); err != nil {
		return err
	}
	m, dir, began := r.machine(a[0]), r.t.TempDir(), r.now()
	if m.down {
		return errors.New("the node is down")
	}
	if err := r.platform.backUp(m, dir); err != nil {
		return err
	}
	r.backupDir, r.backupBegan = dir, began
	return nil
}

// restoreBackup loses all disks, and follows docs/runbooks/restore-backup.md.
func (r *run) restoreBackup(a arguments) error {
	if err := r.canRollBack(); err != nil {
		return err
	}
	if r.backupDir == "" {
		return errors.New("there is no backup")
	}
	first := r.machine(a[0])
	r.crashAll(r.nodes()...)
	r.platform.endFaults(r.nodes())
	r.platform.emptyDisk(first)
	require.NoError(r.t, r.platform.restore(first, r.backupDir))
	r.rollbacks = append(r.rollbacks, rollback{period{r.backupBegan, r.now()}, r.resources})
	r.startNewCluster([]*machine{first})
	return nil
}

// disaster has traffic that survives, traffic that a recovery or a restore loses, and new traffic.
func (g *generator) disaster() {
	g.queues, g.topics = []string{"q0", "f0", "d0"}, []string{"t0", "n0"}
	subject := g.pick("t0 n0 d0")
	useAll := func(node string, count int) {
		for _, queue := range g.queues {
			g.add("send", queue, node, g.protocol(), count, 50)
			g.add("receive", queue, node, g.protocol(), g.pick("delete keep keep"))
		}
		for _, topic := range slices.Repeat(g.topics, count) {
			g.add("publish", topic, node, "red 50")
		}
	}
	g.add("settle")
	g.add("focus", subject)
	useAll("a1", 3)
	g.add("wait 300ms")
	if g.chance(70) {
		g.add(g.pick("crash silence suspend"), "a3")
		useAll("a1", 1)
		g.add("wait 2500ms") // until the dead letters have moved
		g.add("recover", subject, "a3")
	} else {
		g.add("backup", g.node("a"))
		useAll("a1", 1)
		g.add("restore a3")
	}
	g.add("wait 3s")
	useAll("a3", 3)
	g.traffic()
}
