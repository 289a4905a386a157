package broker

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/command"
)

func TestLevelIsPartOfTheState(t *testing.T) {
	r := newRig(t)
	if r.b.Level() != cmq.FirstLevel {
		t.Fatal(r.b.Level())
	}
	first := r.b.Digest()
	if got := r.one(start, command.Op{Call: &cmq.Raise{Level: cmq.Level2}}); got.Number != uint64(cmq.Level2) || r.b.Level() != cmq.Level2 {
		t.Fatalf("%+v, level %d", got, r.b.Level())
	}
	if got := r.one(start, command.Op{Call: &cmq.Raise{Level: cmq.FirstLevel}}); got.Number != uint64(cmq.Level2) || r.b.Level() != cmq.Level2 {
		t.Fatalf("%+v, level %d after a lower one", got, r.b.Level())
	}
	restored, err := Decode(7, r.b.Encode(), Options{})
	if err != nil || restored.Level() != cmq.Level2 || restored.Digest() != r.b.Digest() || first == r.b.Digest() {
		t.Fatalf("level %d from the image, %v", restored.Level(), err)
	}
}

func TestLevelsNobodyKnowsYetAreRefusedByName(t *testing.T) {
	r := newRig(t)
	err := r.b.Apply(1, r.build(start, command.Op{Call: &cmq.Raise{Level: cmq.NewestLevel + 1}}), &r.out)
	if err == nil || !strings.Contains(err.Error(), "install a newer version of cmq") {
		t.Error(err)
	}
	r.b.level = cmq.NewestLevel + 1
	if _, err := Decode(7, r.b.Encode(), Options{}); err == nil || !strings.Contains(err.Error(), "this program knows levels up to") {
		t.Error(err)
	}
}

// Linked sites do not know each other's level. So what a set gives to the copy of a queue must be readable by release 0.2.0, and a copy at level 2
// that applies the same operations must reach the same state. If this test fails for a new format or rule, see cmq.Level.ForCopies.
func TestCopiesAreTheSameAtEveryLevelWithSites(t *testing.T) {
	var want [][]byte
	for level := cmq.HasSites; level <= cmq.NewestLevel; level++ {
		l := life{rig: newRig(t), Rand: rand.New(rand.NewPCG(5, 6)), epochs: []uint64{0}, now: 1_000_000}
		l.one(l.now, command.Op{Call: &cmq.Raise{Level: level}})
		l.open()
		for range 1000 {
			l.step()
		}
		var got [][]byte
		for _, id := range shardIDs {
			got = append(got, l.b.shards[id].appendImage(nil, level))
		}
		family := shardIDs[0]
		l.one(l.now, command.Op{Shard: family, Call: &cmq.Handover{Step: cmq.StepShip, Epoch: 2}})
		got = append(got, l.b.Freeze(family, l.now).Encode())
		if level == cmq.HasSites {
			want = got
		}
		if !slices.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("the state of a queue at level %d differs from its state at level %d", level, cmq.HasSites)
		}
	}
}

func TestWhatComesBackAndNewMessagesTakeTurns(t *testing.T) {
	for _, c := range []struct {
		name     string
		level    cmq.Level
		inFlight int
		want     []uint64
	}{
		{"first level", cmq.FirstLevel, 0, []uint64{0, 1, 2, 3, 4, 5, 6}},
		{"turns", cmq.TakesTurns, 0, []uint64{0, 3, 1, 4, 2, 5, 6}},
		{"in order", cmq.TakesTurns, 1, []uint64{0, 1, 2, 3, 4, 5, 6}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newScript(t, nil)
			s.one(s.now, command.Op{Call: &cmq.Raise{Level: c.level}})
			s.send(7, 0)
			s.receive(3, 0, 1, 2)
			s.set(func(a *cmq.ShardAttributes) { a.MaxInFlight = c.inFlight })
			s.at(30)
			var got []uint64
			for range c.want {
				d := s.op(&cmq.Receive{Max: 1}).Deliveries[0]
				got = append(got, d.Seq)
				s.deleted(d.Handle)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%v, want %v", got, c.want)
			}
		})
	}
}
