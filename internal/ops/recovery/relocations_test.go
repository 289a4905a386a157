package recovery

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/meta"
)

// movingTable returns metadata with a queue on set 1 whose relocation to set 2, in epoch 2, has reached the given stage.
func movingTable(t *testing.T, way api.RelocationMethod, stage api.RelocationStage) (*meta.Table, api.QueueID) {
	s, one := meta.New(), ids{1}
	must := func(c meta.Command) meta.Result {
		r := s.Apply(c, 1000)
		require.Nil(t, r.Err)
		return r
	}
	must(&meta.Bootstrap{Cluster: 7, Nodes: []api.Node{{ID: 1}}, Sets: []api.Set{{Replicas: one}, {ID: 1, Replicas: one}, {ID: 2, Replicas: one}}})
	must(&meta.RaiseLevel{Level: api.Level2})
	q := must(&meta.CreateQueue{Owner: "1", Name: "q", Shards: 1}).Queue
	must(&meta.CompleteTask{Shard: q.Shards[0].ID, Version: q.Version})
	must(&meta.Relocate{Owner: "1", Name: "q", Epoch: 1, Way: way, Sets: []api.SetID{2}})
	if stage != api.Begun {
		must(&meta.ReportRelocation{Of: q.ID, Epoch: 2, Stage: stage})
	}
	return s.Table(), q.ID
}

func TestOwnerOfAQueueThatWasBeingRelocated(t *testing.T) {
	type ownership = broker.Ownership
	at := func(role broker.Role) ownership { return ownership{Role: role, Epoch: 2} }
	before, none := ownership{Role: broker.Active, Epoch: 1}, ownership{}
	sealed, waiting := ownership{Role: broker.Active, Epoch: 2, Layout: 2, Sealed: true}, ownership{Unit: 1, Role: broker.Active, Epoch: 2, Sealed: true}
	const i, k, l, e = Inherited, Kept, Lost, Elsewhere
	for name, row := range map[string]struct {
		way      api.RelocationMethod
		stage    api.RelocationStage
		fates    [3]Outcome
		from, to ownership
		want     string // the new layout in the metadata; the ownership changes of the sets; "!" for each unresolved problem
	}{
		"the copy is incomplete":            {api.Copying, api.Begun, [3]Outcome{i, i, i}, at(broker.Shipping), at(broker.Seeding), "at 1; 1 owner; 2 gone"},
		"it has not taken over":             {api.Copying, api.Begun, [3]Outcome{i, i, i}, at(broker.HandedOver), at(broker.Following), "at 1; 1 owner; 2 gone"},
		"it has taken over":                 {api.Copying, api.Begun, [3]Outcome{i, i, i}, at(broker.Shipping), at(broker.Active), "at 2; 1 gone; 2 owner"},
		"only the copy is left":             {api.Copying, api.Begun, [3]Outcome{i, l, i}, none, at(broker.Following), "at 2; 2 owner"},
		"handed over to a lost set":         {api.Copying, api.Switched, [3]Outcome{i, i, l}, at(broker.HandedOver), none, "at 1; 1 owner"},
		"sealed for a lost set":             {api.Sealing, api.Begun, [3]Outcome{i, i, l}, sealed, none, "at 1; 1 owner"},
		"the child shard has not inherited": {api.Sealing, api.Begun, [3]Outcome{i, i, i}, sealed, waiting, "at 1; at 2 sealed; 1 owner; 2 owner sealed"},
		"a kept source goes on":             {api.Copying, api.Begun, [3]Outcome{i, k, i}, at(broker.HandedOver), none, "!"},
		"sealing goes on":                   {api.Sealing, api.Begun, [3]Outcome{k, i, i}, sealed, waiting, ""},
		"the copy may be ahead":             {api.Copying, api.Begun, [3]Outcome{k, i, k}, before, at(broker.Following), "1 owner given up"},
		"the copy is not here":              {api.Copying, api.Begun, [3]Outcome{k, i, e}, at(broker.Shipping), none, "1 owner given up; !"},
		"a kept set has taken over":         {api.Copying, api.Switched, [3]Outcome{k, i, k}, at(broker.Shipping), at(broker.Active), "1 gone"},
		"the source has left":               {api.Copying, api.Switched, [3]Outcome{k, k, i}, at(broker.Gone), at(broker.Following), "2 owner"},
		"both have gone back":               {api.Copying, api.Switched, [3]Outcome{k, i, i}, before, at(broker.Following), "2 gone"},
		"kept metadata, lost target":        {api.Copying, api.Begun, [3]Outcome{k, i, l}, at(broker.HandedOver), none, "1 owner given up; !"},
		"a kept set has handed over":        {api.Copying, api.Begun, [3]Outcome{i, k, l}, at(broker.HandedOver), none, "at 1; !"},
		"the only state is not dropped":     {api.Copying, api.Finished, [3]Outcome{k, i, i}, before, none, "1 yielded; 2 owner; !"},
		"a mirror stays a mirror":           {api.Copying, api.Finished, [3]Outcome{i, i, i}, at(broker.Gone), at(broker.Standby), ""},
		"a demoted unit is kept":            {api.Copying, api.Finished, [3]Outcome{k, i, i}, before, at(broker.Demoted), "1 gone"},
		"a mirror that waits for a seed":    {api.Copying, api.Finished, [3]Outcome{k, i, i}, at(broker.Gone), at(broker.Uninitialized), ""},
		"the metadata here are behind":      {api.Copying, api.Finished, [3]Outcome{k, i, i}, ownership{Role: broker.Active, Epoch: 3}, at(broker.Gone), "!"},
	} {
		table, id := movingTable(t, row.way, row.stage)
		p := new(Plan)
		for n, c := range []*Copy{{table: table}, {ownerships: []ownership{row.from}}, {ownerships: []ownership{row.to}}} {
			if n > 0 && c.ownerships[0] == none {
				c.ownerships = nil
			} else if n > 0 {
				c.ownerships[0].Unit += id.Shard(0)
			}
			p.Sets = append(p.Sets, Set{ID: api.SetID(n), Outcome: row.fates[n], Successor: c, newest: c, Left: ids{c.Node}})
		}
		p.planRelocations()
		require.Equal(t, row.want, describeDecisions(p), name)
	}
}

func describeDecisions(p *Plan) string {
	var list []string
	word := func(is bool, word string) string { return map[bool]string{true: " " + word}[is] }
	for _, q := range p.layouts {
		for _, s := range q.Shards {
			list = append(list, fmt.Sprint("at ", s.Set, word(s.Sealed, "sealed")))
		}
	}
	for _, s := range p.Sets {
		for _, r := range s.ownershipChanges {
			list = append(list, fmt.Sprint(s.ID, " ", r.ownership.Role, word(r.ownership.Sealed, "sealed"), word(r.ownership.Aborted, "given up")))
		}
	}
	for _, v := range p.Relocated {
		for range v.Unresolved {
			list = append(list, "!")
		}
	}
	return strings.Join(list, "; ")
}
