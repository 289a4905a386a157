package broker

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

func TestLevelIsPartOfTheState(t *testing.T) {
	r := newRig(t)
	if r.b.Level() != api.FirstLevel {
		t.Fatal(r.b.Level())
	}
	first := r.b.Digest()
	if got := r.one(start, command.Op{Call: &api.RaiseLevel{Level: api.Level2}}); got.Number != uint64(api.Level2) || r.b.Level() != api.Level2 {
		t.Fatalf("%+v, level %d", got, r.b.Level())
	}
	if got := r.one(start, command.Op{Call: &api.RaiseLevel{Level: api.FirstLevel}}); got.Number != uint64(api.Level2) || r.b.Level() != api.Level2 {
		t.Fatalf("%+v, level %d after a lower one", got, r.b.Level())
	}
	restored, err := Decode(7, r.b.Encode())
	if err != nil || restored.Level() != api.Level2 || restored.Digest() != r.b.Digest() || first == r.b.Digest() {
		t.Fatalf("level %d from the snapshot, %v", restored.Level(), err)
	}
}

func TestUnknownLevelIsRefusedAndNamed(t *testing.T) {
	r := newRig(t)
	err := r.b.Apply(1, r.build(start, command.Op{Call: &api.RaiseLevel{Level: api.NewestLevel + 1}}), &r.out)
	if err == nil || !strings.Contains(err.Error(), "install a newer version of cmq") {
		t.Error(err)
	}
	r.b.level = api.NewestLevel + 1
	if _, err := Decode(7, r.b.Encode()); err == nil || !strings.Contains(err.Error(), "this program supports levels up to") {
		t.Error(err)
	}
}

// Linked sites do not know each other's feature level. So the data that a set sends to a mirror must be readable by release 0.2.0,
// and a mirror at level 2 that applies the same operations must reach the same state. If this test fails for a new format or rule,
// see api.SetLevel.ForReplication.
func TestCopiesAreTheSameAtEveryLevelWithSites(t *testing.T) {
	var want [][]byte
	for level := featureSites; level <= api.NewestLevel; level++ {
		l := workload{rig: newRig(t), Rand: rand.New(rand.NewPCG(5, 6)), epochs: []uint64{0}, now: 1_000_000}
		l.one(l.now, command.Op{Call: &api.RaiseLevel{Level: level}})
		l.open()
		for range 1000 {
			l.step()
		}
		var got [][]byte
		for _, id := range shardIDs {
			got = append(got, l.b.shards[id].appendSnapshot(nil, level.ForReplication())) // without the set's own counts of discards
		}
		unit := shardIDs[0]
		l.one(l.now, command.Op{Shard: unit, Call: &api.Handover{Step: api.StepAllowExport, Epoch: 2}})
		got = append(got, l.b.Freeze(unit, l.now).Encode())
		if level == featureSites {
			want = got
		}
		if !slices.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("the state of a queue at level %d differs from its state at level %d", level, featureSites)
		}
	}
}

func TestReturnedAndNewMessagesAlternate(t *testing.T) {
	for _, c := range []struct {
		name     string
		level    api.SetLevel
		inFlight int
		want     []uint64
	}{
		{"first level", api.FirstLevel, 0, []uint64{0, 1, 2, 3, 4, 5, 6}},
		{"turns", featureFairRedelivery, 0, []uint64{0, 3, 1, 4, 2, 5, 6}},
		{"in order", featureFairRedelivery, 1, []uint64{0, 1, 2, 3, 4, 5, 6}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScript(t, nil)
			s.one(s.now, command.Op{Call: &api.RaiseLevel{Level: c.level}})
			s.send(7, 0)
			s.receive(3, 0, 1, 2)
			s.set(func(a *api.ShardAttributes) { a.MaxInFlight = c.inFlight })
			s.at(30)
			var got []uint64
			for range c.want {
				d := s.op(&api.Receive{Max: 1}).Deliveries[0]
				got = append(got, d.Seq)
				s.deleted(d.Handle)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%v, want %v", got, c.want)
			}
		})
	}
}
