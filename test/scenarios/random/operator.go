package random

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// The operator follows docs/runbooks with the admin requests that the commands send, and believes their responses.

// operatorPatience is how long the operator waits for a copy or a switch before the script continues.
const operatorPatience = 30 * time.Second

// admin returns a client for a working machine of the site, if there is one.
func (r *run) admin(s *site) *adminapi.Client {
	works := func(m *machine) bool { return r.connected(m, m) && m.emptiedAt == 0 }
	return s.machines[max(slices.IndexFunc(s.machines, works), 0)].admin()
}

// canStop is "cmq node can-stop".
func (r *run) canStop(m *machine) error {
	return within(2*time.Second, func() error {
		_, err := adminapi.CanStop.Call(r.context(), r.admin(m.site), url.Values{"node": {fmt.Sprint(m.Addr.ID)}})
		return err
	})
}

func (r *run) restart(a arguments) error {
	m := r.machine(a[0])
	if err := r.canStop(m); err != nil {
		return err
	}
	r.platform.stopNode(m)
	m.down = true
	r.startAll(m)
	return nil
}

// destroyDisk stops a node and deletes its data, if the cluster says that it can do without the node.
func (r *run) destroyDisk(m *machine) error {
	if len(m.site.machines) < 3 {
		return errors.New("the runbook needs three replicas")
	}
	if err := r.canStop(m); err != nil {
		return err
	}
	r.crashAll(m)
	r.platform.emptyDisk(m)
	m.emptiedAt = r.now()
	return nil
}

// replaceDisk is step 3b of docs/runbooks/node-lost.md.
func (r *run) replaceDisk(a arguments) error {
	if err := r.destroyDisk(r.machine(a[0])); err != nil {
		return err
	}
	return r.start(a)
}

// replaceNode is step 3c of docs/runbooks/node-lost.md. The new machine takes the name of the old one. If the faults
// keep the replacement from ending, the operator repairs them.
func (r *run) replaceNode(a arguments) error {
	old, s := r.machine(a[0]), r.site(a[0])
	if err := r.destroyDisk(old); err != nil {
		return err
	}
	successor := &machine{site: s, startedAt: r.now(), emptiedAt: r.now()}
	s.machines[slices.Index(s.machines, old)] = successor
	r.platform.join(successor)
	for _, change := range []adminapi.NodeChange{
		{Do: "drain", Node: old.Addr.ID, Successor: successor.Addr.ID}, {Do: "remove", Node: old.Addr.ID},
	} {
		request := func() error {
			_, err := adminapi.ChangeNode.Call(r.context(), r.admin(s), &change)
			return err
		}
		if within(operatorPatience/3, request) != nil {
			r.healAll()
			r.mustConverge("node replacement", request)
		}
	}
	return nil
}

// awaitCopies is step 4 of docs/runbooks/node-lost.md. When it succeeds, each new disk must have all older messages.
// So must a damaged disk, for which it also awaits a scrub.
func (r *run) awaitCopies(a arguments) error {
	s := r.site(a[0])
	if err := within(operatorPatience, func() error { return errors.Join(r.damageScrubbed(s), r.allCopiesCounted(s)) }); err != nil {
		return err
	}
	for _, m := range s.machines {
		if m.emptiedAt != 0 && s == r.active && !r.forced() {
			r.reportError(missingCopy, r.checkFiles(m, m.emptiedAt))
		}
		m.emptiedAt = 0
	}
	return nil
}

// allCopiesCounted is "cmq node status --replicas", without its wait for planned changes of leaders. Those copy nothing,
// and come controller.LeaderOverloadDelay after the last election in set 0.
func (r *run) allCopiesCounted(s *site) error {
	nodes, err := adminapi.ListNodes.Call(r.context(), r.admin(s), url.Values{adminapi.Copies: {"true"}})
	if err != nil {
		return err
	}
	moves := append(nodes.Changing, slices.DeleteFunc(nodes.Planned, changesOnlyLeader)...)
	complete := len(nodes.Copies) > 0 && len(moves) == 0
	for set, copies := range nodes.Copies {
		complete = complete && copies >= max(min(nodes.ReplicationFactor(), len(s.machines)), len(nodes.Holders()[set]))
	}
	if !complete {
		return fmt.Errorf("site %d has the copies %v and the moves %v", s.number, nodes.Copies, moves)
	}
	return nil
}

func changesOnlyLeader(m adminapi.Move) bool {
	return slices.Equal(slices.Sorted(slices.Values(m.From)), slices.Sorted(slices.Values(m.To)))
}

// relocate starts or cancels a move, split or merge, and does not wait for its end.
func (r *run) relocate(a arguments) error {
	return r.relocateSubject(a[0], r.resource(a[0]).subjects()[0], r.site(a[1]), a[2])
}

func (r *run) relocateSubject(name string, subject adminapi.Subject, s *site, do string) error {
	change := adminapi.PlacementChange{Subject: subject, Do: do}
	if sets := s.setsOf(name); change.Do == "move" && len(sets) > 0 {
		all := s.table().DataSets()
		change.To = []api.SetID{all[(slices.Index(all, sets[0].ID)+1)%len(all)]}
	}
	_, err := adminapi.ChangePlacement.Call(r.context(), r.admin(s), &change)
	return err
}
