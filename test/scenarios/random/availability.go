package random

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// availabilityLimit is the time in which a connected majority must serve a send and a receive. It covers the
// detection of a stalled link or a hung disk, an election, and a lease from the witness.
const availabilityLimit = 10 * time.Second

const unavailable = "queue unavailable"

// checkAvailable sends to a queue and receives from it, through every node that is connected to its majority.
func (r *run) checkAvailable(a arguments) error {
	res := r.resource(a[0])
	serving, err := r.obligedToServe(res)
	if err != nil {
		r.exempt("availability: " + err.Error())
		return err
	}
	concurrently(serving, func(m *machine) {
		c, began := caller{r, res, m, "aws"}, time.Now()
		err := within(r.limits.availability, func() error {
			if err := c.send(res.newLabel(1)); err != nil {
				return err
			}
			_, err := c.receive(check.Op{Lock: lock})
			return err
		})
		if took := time.Since(began); err == nil && took > r.limits.availability {
			err = fmt.Errorf("it served only after %v", took)
		}
		r.count("checked: availability at a node", 1)
		if err != nil {
			r.report(finding{unavailable, fmt.Sprintf("%s at %v: %v", res.name, m, err)})
		}
	})
	return nil
}

// obligedToServe returns the nodes that must serve a queue during the present faults, or the reason why none must.
func (r *run) obligedToServe(res *resource) ([]*machine, error) {
	if r.active == nil {
		return nil, errors.New("a switch between the sites has not ended")
	}
	if len(r.sites) > 1 && (r.linkPaused || !r.reachesAll(r.otherSite(r.active).machines...)) {
		restarted := slices.ContainsFunc(r.active.machines, func(m *machine) bool { return m.startedAt > 0 })
		switch {
		case res.kind == synchronousQueue:
			return nil, errors.New("a synchronous queue may be waiting for the other site")
		case r.witness != nil && !r.reachesAll(r.witness), r.witness == nil && restarted:
			return nil, errors.New("the site may be fenced")
		}
	}
	serving := slices.DeleteFunc(slices.Clone(r.active.machines), func(m *machine) bool {
		return r.refusesSignatures(m) || (!r.reachesMajorities(m, res.name) && !r.mustAvoidLostSets(m, res))
	})
	if len(serving) == 0 {
		return nil, errors.New("no majority is connected")
	}
	return serving, nil
}

// mustAvoidLostSets reports whether a node must serve a queue whatever sets it is on: the queue is a standard queue, the
// other machines are lost for all nodes alike, and set 0 and some data set have their majorities.
func (r *run) mustAvoidLostSets(m *machine, res *resource) bool {
	survivors := slices.DeleteFunc(slices.Clone(m.site.machines), func(x *machine) bool { return !r.connected(x, x) })
	emptied := slices.ContainsFunc(m.site.machines, func(x *machine) bool { return x.emptiedAt != 0 })
	if res.kind == fifoQueue || emptied || !r.reachesAll(survivors...) || !r.reachesMajorities(m, "metadata") {
		return false
	}
	return slices.ContainsFunc(m.site.table().Sets()[1:], func(set *api.Set) bool {
		replicas := slices.DeleteFunc(slices.Clone(survivors), func(x *machine) bool { return !x.holds(set) })
		return 2*len(replicas) > len(set.Replicas)
	})
}

// reachesAll reports whether the machines reach each other, and the working machines of the active site.
func (r *run) reachesAll(machines ...*machine) bool {
	working := slices.DeleteFunc(slices.Clone(r.active.machines), func(m *machine) bool { return !r.connected(m, m) })
	for _, x := range append(working, machines...) {
		if slices.ContainsFunc(machines, func(y *machine) bool { return !r.connected(x, y) }) {
			return false
		}
	}
	return true
}

// reachesMajorities reports whether a node is connected to a majority of each set of a resource.
func (r *run) reachesMajorities(m *machine, name string) bool {
	sets := m.site.setsOf(name)
	return m.emptiedAt == 0 && len(sets) > 0 && !slices.ContainsFunc(sets, func(set *api.Set) bool {
		replicas := slices.DeleteFunc(slices.Clone(m.site.machines), func(x *machine) bool {
			return !x.holds(set) || x.emptiedAt != 0
		})
		return !r.hasClique(m, replicas, len(set.Replicas)/2+1)
	})
}

// hasClique reports whether size of the candidates are connected to m and to each other.
func (r *run) hasClique(m *machine, candidates []*machine, size int) bool {
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(x *machine) bool { return !r.connected(m, x) })
	for i, x := range candidates {
		if size == 1 || r.hasClique(x, candidates[i+1:], size-1) {
			return true
		}
	}
	return false
}
