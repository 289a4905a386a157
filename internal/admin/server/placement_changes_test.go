package server

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
)

// TestRelocationForPlacementChange starts with a queue on set 1 of four. Sets 1 and 2 have the same leader, and set 3 has more load
// than set 4.
func TestRelocationForPlacementChange(t *testing.T) {
	subject := meta.Subject{Owner: api.FirstAccount, Name: "q"}
	type sets = []api.SetID
	type change = adminapi.PlacementChange
	type step func(q *api.Queue) meta.Command
	opened := func(q *api.Queue) meta.Command { return &meta.CompleteTask{Shard: q.Shards[0].ID, Version: q.Version} }
	begin := func(way api.RelocationMethod, to ...api.SetID) step {
		return func(q *api.Queue) meta.Command {
			return &meta.Relocate{Subject: subject, Epoch: q.Placement.Epoch(), Way: way, Sets: to}
		}
	}
	finish := func(q *api.Queue) meta.Command {
		return &meta.ReportRelocation{Of: q.ID, Epoch: q.Placement.Epoch() + 1, Stage: api.Finished}
	}
	cancel := func(*api.Queue) meta.Command { return &meta.CancelRelocation{Subject: subject} }
	for name, row := range map[string]struct {
		before []step
		silent api.SetID
		change change
		want   string
	}{
		"a split prefers another leader, then the least to do": {[]step{opened}, 0, change{Do: "split"}, "sealing to [1 4]"},
		"and any set to one that does not answer":              {[]step{opened}, 4, change{Do: "split", Shards: 3}, "sealing to [1 2 3]"},
		"a merge keeps the fullest shard":                      {[]step{opened, begin(api.Sealing, 1, 3), finish}, 0, change{Do: "merge"}, "sealing to [3]"},
		"one of several moves, and the others stay": {[]step{opened, begin(api.Sealing, 1, 3), finish}, 0,
			change{Do: "move", From: 3, To: sets{4}}, "sealing to [1 4]"},
		"a sealed shard can be copied": {[]step{opened, begin(api.Sealing, 3), finish}, 0,
			change{Do: "move", From: 1, To: sets{3}, Method: "copying"}, "copying to [3]"},
		"a copy takes sealed shards, too": {[]step{opened, begin(api.Sealing, 3), finish}, 0,
			change{Do: "move", To: sets{3}, Method: "copying"}, "copying to [3]"},
		"a repetition joins one of several copies": {[]step{opened, begin(api.Sealing, 3), finish, begin(api.Copying, 4)}, 0,
			change{Do: "move", To: sets{4}, Method: "copying"}, "under way"},
		"but none to another set": {[]step{opened, begin(api.Sealing, 3), finish, begin(api.Copying, 4)}, 0,
			change{Do: "move", To: sets{2}, Method: "copying"}, "409"},
		"new shards are numbered by their sets": {[]step{opened}, 0, change{Do: "split", To: sets{4, 3, 1}}, "sealing to [1 3 4]"},
		"two shards on one set are merged": {[]step{opened, begin(api.Sealing, 1, 3), finish, begin(api.Copying, 3), finish}, 0,
			change{Do: "merge"}, "sealing to [3]"},
		"a repetition joins what is under way": {[]step{opened, begin(api.Sealing, 1, 3)}, 0, change{Do: "split"}, "under way"},
		"a repetition after the end does nothing": {[]step{opened, begin(api.Copying, 2), finish}, 0, change{Do: "move", From: 1, To: sets{2}},
			"nothing"},
		"another relocation is in the way":    {[]step{opened, begin(api.Copying, 2)}, 0, change{Do: "move", To: sets{1}}, "409"},
		"one that is cancelled is waited for": {[]step{opened, begin(api.Copying, 2), cancel}, 0, change{Do: "move", To: sets{2}}, "423"},
		"a retirement is waited for": {[]step{opened, begin(api.Sealing, 2), finish, begin(api.Retiring)}, 0, change{Do: "split"},
			"423"},
		"a new queue is waited for": {nil, 0, change{Do: "split"}, "423"},
	} {
		state := fourSets(t)
		require.Nil(t, state.Apply(&meta.RaiseLevel{Level: api.NewestLevel}, 1).Err)
		require.Nil(t, state.Apply(&meta.CreateQueue{Owner: subject.Owner, Name: subject.Name, Shards: 1}, 1).Err)
		queue := func() *api.Queue { return state.Table().Queue(subject.Owner, subject.Name) }
		for _, step := range row.before {
			require.Nil(t, state.Apply(step(queue()), 1).Err, name)
		}
		v := &inventory{table: state.Table(), sets: map[api.SetID]*setInventory{
			1: {leader: 1}, 2: {leader: 1}, 4: {leader: 4, work: 5},
			3: {leader: 3, work: 9, shards: map[api.ShardID]*api.Load{queue().ID.Shard(1): {Delayed: 1}}},
		}}
		v.sets[row.silent] = nil
		got := "nothing"
		switch command, r, err := v.relocationFor(subject, queue(), &row.change); {
		case err != nil:
			got = fmt.Sprint(adminapi.ResponseCode(err).Status())
		case command != nil:
			got = fmt.Sprint(r.Method, " to ", setsOf(r.To))
			require.IsIncreasing(t, command.Sets, name)
			require.Nil(t, state.Apply(command, 1).Err, name)
		case r != nil:
			got = "under way"
		}
		require.Equal(t, row.want, got, name)
	}
}

// TestEmptyingDistributesShards checks that a load difference of a few messages does not send all shards to one set.
func TestEmptyingDistributesShards(t *testing.T) {
	state := fourSets(t)
	for i := range 16 {
		require.Nil(t, state.Apply(&meta.CreateQueue{Owner: api.FirstAccount, Name: fmt.Sprint("q", i), Shards: 1}, 1).Err)
	}
	v := &inventory{table: state.Table(), sets: map[api.SetID]*setInventory{1: {}, 2: {}, 3: {work: 9}, 4: {}}}
	gets := map[api.SetID]int{}
	for _, m := range v.planEvacuation([]api.SetID{1, 2}, []api.SetID{3, 4}).Moves {
		gets[m.To[0].Set]++
	}
	require.Equal(t, map[api.SetID]int{3: 4, 4: 4}, gets)
}

// fourSets returns the metadata of a cluster at the first feature level.
func fourSets(t *testing.T) *meta.State {
	state, key := meta.New(), api.AccessKey{ID: "AKIDa", Secret: "b", Owner: api.FirstAccount, Enabled: true}
	require.Nil(t, state.Apply(controller.Plan(1, []api.Node{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4}}, key, new(api.DefaultLimits())), 1).Err)
	return state
}
