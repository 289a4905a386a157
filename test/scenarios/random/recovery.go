package random

import (
	"errors"
	"fmt"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/ops/recovery"
	"github.com/opencmq/cmq/test/nodetest"
	"github.com/opencmq/cmq/test/scenarios/fixture"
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
	nodetest.Heal(hardware(r.nodes())...)
	plan := r.recoverTogether(survivors)
	r.startNewCluster(survivors)
	affected := slices.DeleteFunc(slices.Clone(r.resources), func(res *resource) bool { return !res.namedIn(plan) })
	r.rollbacks = append(r.rollbacks, rollback{period{r.troubleBegan() - transitTime, r.now()}, affected})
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

// recoverTogether brings the data directories to one machine, runs "cmq recover --apply", and moves them back.
func (r *run) recoverTogether(survivors []*machine) *recovery.Plan {
	copyDir := func(from *vfs.Disk, name string, to *vfs.Disk, as string) {
		saved, err := from.Save(name)
		require.NoError(r.t, err)
		require.NoError(r.t, to.Restore(saved, as))
	}
	shared, request := survivors[0].Disk.Fork(nil), recovery.Request{Dial: nodetest.Dial}
	for i, m := range survivors {
		request.Dirs = append(request.Dirs, fmt.Sprint("copy", i))
		copyDir(m.Disk, nodetest.DataDir, shared, request.Dirs[i])
	}
	plan, err := recovery.Survey(shared.Mount(), request)
	require.NoError(r.t, err)
	require.NoError(r.t, plan.Apply())
	for i, m := range survivors {
		copyDir(shared, request.Dirs[i], m.Disk, nodetest.DataDir)
	}
	return plan
}

// startNewCluster starts the nodes that have the data, and then the others with empty disks.
func (r *run) startNewCluster(survivors []*machine) {
	start := func(m *machine) {
		m.site.Restart(m.Addr.ID, func(o *node.Options) { o.Balance = true })
		m.down, m.startedAt = false, r.now()
	}
	r.faults = nil
	for _, m := range survivors {
		start(m)
	}
	for _, m := range r.nodes() {
		if m.down {
			m.EmptyDisk()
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
	source := fixture.BackupSource(m.node(), func() {})
	if _, err := backup.Create(r.context(), source, backup.Dir(dir), backup.Options{Temp: r.t.TempDir()}); err != nil {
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
	nodetest.Heal(hardware(r.nodes())...)
	first.EmptyDisk()
	target := backup.Target{FS: first.Disk.Mount(), Dir: nodetest.DataDir, Node: first.Addr.ID}
	_, err := backup.Restore(r.context(), backup.Dir(r.backupDir), target)
	require.NoError(r.t, err)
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
