package meta

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/property"
)

// modelLayout is the reference model for the location of a queue or topic.
type modelLayout struct {
	id     api.QueueID
	shards map[uint8]modelShard
	next   map[uint8]modelShard // the shards after the relocation in progress; nil if there is none
	passed bool                 // the relocation in progress has reached the stage Switched
	epoch  uint64
	floor  uint64
}

type modelShard struct {
	set    api.SetID
	sealed bool
}

func shardsOf(q *api.Queue) map[uint8]modelShard {
	shards := map[uint8]modelShard{}
	for _, s := range q.Shards {
		shards[s.ID.Ordinal()] = modelShard{s.Set, s.Sealed}
	}
	return shards
}

// plan returns the shards after the relocation, or nil if the relocation is refused.
func (l *modelLayout) plan(c *Relocate) map[uint8]modelShard {
	next := maps.Clone(l.shards)
	shard, exists := next[c.Ordinal]
	switch {
	case l.next != nil || c.Epoch != l.epoch:
		return nil
	case c.Way == api.Copying && exists && len(c.Sets) == 1:
		next[c.Ordinal] = modelShard{c.Sets[0], shard.sealed}
	case c.Way == api.Retiring && shard.sealed:
		delete(next, c.Ordinal)
	case c.Way == api.Sealing && !c.Topic:
		for ordinal, s := range next {
			next[ordinal] = modelShard{s.set, true}
		}
		for _, set := range c.Sets {
			next[l.child(set, next)] = modelShard{set, false}
		}
	}
	if maps.Equal(next, l.shards) {
		return nil
	}
	return next
}

// child returns the ordinal of the first active shard on the set, otherwise of the first sealed shard there, otherwise the first
// free ordinal.
func (l *modelLayout) child(set api.SetID, taken map[uint8]modelShard) (free uint8) {
	for _, sealed := range []bool{false, true} {
		for _, ordinal := range slices.Sorted(maps.Keys(l.shards)) {
			if l.shards[ordinal] == (modelShard{set, sealed}) {
				return ordinal
			}
		}
	}
	for taken[free].set != 0 {
		free++
	}
	return free
}

func (l *modelLayout) report(r *api.Relocation, c *ReportRelocation) {
	if l.id != r.QueueID || l.next == nil || l.passed && (c.Stage != api.Finished || r.Epoch != l.epoch) || !l.passed && r.Epoch != l.epoch+1 {
		return
	}
	if c.Stage != api.Aborted {
		l.shards = l.next
	}
	l.epoch, l.passed = r.Epoch, c.Stage == api.Switched
	if !l.passed {
		l.next, l.floor = nil, max(l.floor, c.Floor)
	}
}

// TestRelocationsAgainstModel relocates, reports, changes and deletes in random order. Every layout must match the model. The state
// must also be restorable from its snapshot; decoding fails if a task names a different set than its shard.
func TestRelocationsAgainstModel(t *testing.T) {
	subjects := rapid.SampledFrom([]Subject{theQueue, theQueue, {Owner: owner, Name: "r"}, theTopic})
	property.Check(t, func(t *rapid.T) {
		s, layouts := New(), map[Subject]*modelLayout{}
		s.Apply(threeNodes(), start)
		s.Apply(&RaiseLevel{featureRelocation}, start)
		var begun []*api.Relocation
		create := func(subject Subject) {
			if subject.Topic {
				s.Apply(&CreateTopic{Owner: owner, Name: subject.Name}, start)
			} else {
				s.Apply(&CompleteTask{s.Apply(&CreateQueue{Owner: owner, Name: subject.Name, Shards: 1}, start).Queue.Shards[0].ID, 1}, start)
			}
			q, _ := s.Layout(subject)
			layouts[subject] = &modelLayout{id: q.ID, shards: shardsOf(q), epoch: 1}
		}
		relocate := func(t *rapid.T) {
			c := &Relocate{
				Subject: subjects.Draw(t, "subject"), Way: api.RelocationMethod(rapid.IntRange(1, 3).Draw(t, "way")), Ordinal: rapid.Uint8Max(2).Draw(t, "ordinal"),
				Sets: rapid.SliceOfNDistinct(rapid.SampledFrom([]api.SetID{1, 2, 3}), 1, 3, rapid.ID).Draw(t, "sets"),
			}
			if layouts[c.Subject] == nil {
				create(c.Subject)
			}
			l := layouts[c.Subject]
			c.Epoch = l.epoch - rapid.SampledFrom([]uint64{0, 0, 0, 0, 1}).Draw(t, "behind")
			next, err := l.plan(c), s.Apply(c, start).Err
			require.Equal(t, next != nil, err == nil, "%v", err)
			if next != nil {
				l.next, begun = next, append(begun, s.Table().Relocation(l.id))
			}
		}
		advance := func(t *rapid.T) {
			if len(begun) == 0 {
				return
			}
			r := rapid.SampledFrom(begun[max(0, len(begun)-3):]).Draw(t, "relocation")
			c := report(r, rapid.SampledFrom([]api.RelocationStage{api.Finished, api.Finished, api.Switched, api.Aborted}).Draw(t, "stage"))
			c.Floor = rapid.Uint64Max(9).Draw(t, "floor")
			require.Nil(t, s.Apply(c, start).Err)
			for _, l := range layouts {
				l.report(r, c)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"relocate": relocate, "relocate too": relocate, "report": advance, "report too": advance,
			"something else": func(t *rapid.T) {
				subject, seconds := subjects.Draw(t, "subject"), rapid.Int64Range(60, 62).Draw(t, "seconds")
				subscription := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "subscription")
				s.Apply(rapid.SampledFrom([]Command{
					&SetQueue{owner, subject.Name, api.QueueSettings{VisibilityTimeout: &seconds}},
					&Subscribe{owner, "t", subscription, toURL()}, &Unsubscribe{Owner: owner, Topic: "t", Name: subscription},
					&SetTopic{owner, "t", api.TopicSettings{MsgRetentionSeconds: &seconds}},
					&CancelRelocation{subject}, &Pin{subject, seconds == 60},
				}).Draw(t, "command"), start)
			},
			"delete": func(t *rapid.T) {
				subject := subjects.Draw(t, "subject")
				var c Command = &DeleteQueue{Owner: owner, Name: subject.Name}
				if subject.Topic {
					c = &DeleteTopic{Owner: owner, Name: subject.Name}
				}
				if len(s.Table().Relocations()) < MaxRelocations/2 && rapid.IntRange(0, 3).Draw(t, "really") == 3 && s.Apply(c, start).Err == nil {
					delete(layouts, subject)
				}
			},
			"done": func(t *rapid.T) {
				if tasks := s.Table().Tasks(); len(tasks) > 0 {
					task := rapid.SampledFrom(tasks).Draw(t, "task")
					s.Apply(&CompleteTask{task.Shard, task.Version}, start)
				}
			},
			"": func(t *rapid.T) {
				requireRestorable(t, s)
				for subject, l := range layouts {
					q, _ := s.Layout(subject)
					require.Equal(t, l.shards, shardsOf(q))
					require.Equal(t, []uint64{l.epoch, l.floor}, []uint64{q.Placement.Epoch(), q.Placement.CounterFloor})
					require.Equal(t, l.next != nil, s.Table().Relocation(l.id) != nil)
				}
			},
		})
	})
}
