package reconcile

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
)

// history does random things to a queue, and notes what its clients were told.
type history struct {
	*rand.Rand
	at       *rig
	held     []cmq.Message
	prepared []cmq.MsgID
	body     map[cmq.MsgID]string

	stored, delivered, deleted map[cmq.MsgID]bool // since the cut
	decided                    map[cmq.MsgID]cmq.Fate
}

func (h *history) cut() {
	h.stored, h.delivered, h.deleted, h.decided = map[cmq.MsgID]bool{}, map[cmq.MsgID]bool{}, map[cmq.MsgID]bool{}, map[cmq.MsgID]cmq.Fate{}
}

func (h *history) run(steps int) {
	for range steps {
		switch r, body := h.at, fmt.Sprint("m", len(h.body)); h.IntN(20) {
		case 0, 1, 2, 3, 4:
			send := &cmq.Send{Bodies: bodies(body, body, body)[:1+h.IntN(3)], Delay: time.Duration(h.IntN(3)*h.IntN(2)) * time.Second}
			for _, id := range r.do(pay, send).IDs {
				h.stored[id], h.body[id] = true, body
			}
		case 5, 6, 7, 8:
			for _, m := range r.receive(pay, 1+h.IntN(3)) {
				h.held, h.delivered[m.ID] = append(h.held, m), true
			}
		case 9, 10, 11, 12, 13:
			h.finish()
		case 14:
			id := r.do(pay, &cmq.Prepare{Bodies: bodies(body)}).IDs[0]
			h.prepared, h.body[id] = append(h.prepared, id), body
		case 15:
			h.decide()
		case 16, 17:
			r.pass(time.Duration(h.IntN(1500)) * time.Millisecond)
		case 18:
			dead := r.do(pay, &cmq.DeadList{Max: 2})
			r.do(pay, &cmq.Forget{Number: dead.Number + uint64(len(dead.Messages))})
		case 19:
			if h.IntN(8) == 0 {
				r.do(pay, new(cmq.Clear))
			}
		}
	}
}

func (h *history) finish() {
	if len(h.held) > 0 {
		m := h.held[len(h.held)-1-h.IntN(min(len(h.held), 4))]
		if h.at.do(pay, &cmq.Delete{Handles: []cmq.Handle{m.Handle}}).Errors[0] == nil {
			h.deleted[m.ID] = true
		}
	}
}

func (h *history) decide() {
	if len(h.prepared) == 0 {
		return
	}
	d := cmq.Decision{ID: h.prepared[h.IntN(len(h.prepared))], Commit: h.IntN(3) > 0}
	if h.at.do(pay, &cmq.Decide{Decisions: []cmq.Decision{d}}).Errors[0] == nil {
		h.decided[d.ID], h.stored[d.ID] = map[bool]cmq.Fate{true: cmq.FateCommitted, false: cmq.FateRolledBack}[d.Commit], d.Commit
	}
}

// states is how the messages that are not deleted stand, as somebody sees it who peeks.
func (r *rig) states() map[cmq.MsgID]cmq.State {
	r.do(pay, &cmq.Delete{}) // what time has brought is carried out
	states := map[cmq.MsgID]cmq.State{}
	for ask := (cmq.Peek{Max: 16, State: cmq.StateAll}); ; {
		reply := r.do(pay, new(ask))
		seen, err := cmq.ReadPayload[cmq.Peeked](reply.Payload)
		require.NoError(r.t, err)
		for i, m := range reply.Messages {
			if seen.Each[i].State != cmq.StateDeleted {
				states[m.ID] = seen.Each[i].State
			}
		}
		if ask.From = seen.Next; ask.From == nil {
			return states
		}
	}
}

// truth is the kind of each message that has to be listed.
func (h *history) truth(before, after map[cmq.MsgID]cmq.State) map[cmq.MsgID]cmq.Doubt {
	want := map[cmq.MsgID]cmq.Doubt{}
	for id := range h.body {
		switch was, is := before[id], after[id]; {
		case was == "" && is == cmq.StatePrepared:
			want[id] = cmq.PreparedThere
		case was == "" && h.stored[id] && is != "":
			want[id] = cmq.OnlyThere
		case was == "" && h.stored[id]:
			want[id] = cmq.DoneThere
		case was == "":
		case was == cmq.StatePrepared && h.decided[id] != "":
			want[id] = cmq.DecidedThere
		case h.deleted[id]:
			want[id] = cmq.DeletedThere
		case is == "" || is == cmq.StateDead && was != cmq.StateDead:
			want[id] = cmq.GoneThere
		case h.delivered[id]:
			want[id] = cmq.DeliveredThere
		}
	}
	return want
}

func randomAttributes(random *rand.Rand) cmq.ShardAttributes {
	a := attributes()
	a.VisibilityTimeout, a.MsgRetention = time.Second, []time.Duration{4 * time.Second, time.Hour}[random.IntN(2)]
	if random.IntN(2) == 0 {
		a.Rewind = a.MsgRetention
	}
	if random.IntN(2) == 0 {
		a.DeadLetter = cmq.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 2}
	}
	return a
}

// The sites take the queue from each other in turn, so that later rounds have the holes of earlier ones.
func TestListIsTheTruth(t *testing.T) {
	seen := map[cmq.Doubt]int{}
	for seed := range uint64(20) {
		old, taker := twoSites(t)
		h := &history{Rand: rand.New(rand.NewPCG(seed, 1)), body: map[cmq.MsgID]string{}}
		old.open(pay, randomAttributes(h.Rand))
		for round, era := 0, cmq.SwitchID(0); round < 3; round++ {
			h.at, era = old, era.Next(taker.id.Site())
			h.cut()
			h.run(40)
			before := old.states()
			old.part(true)
			h.cut()
			h.run(h.IntN(60))
			want := h.truth(before, old.states())
			taker.take(era, pay)
			taker.consume(pay, 2)
			old.cede()
			for n := 1 + h.IntN(8); ; n += 1 + h.IntN(4) {
				if old.failAt(n); old.tryList() == nil {
					break
				}
			}
			old.failAt(0)

			got := map[cmq.MsgID]cmq.Doubt{}
			for _, l := range taker.lines() {
				require.NotContains(t, got, l.ID, "seed %d", seed)
				require.Equal(t, len(h.body[l.ID]), map[bool]int{true: len(h.body[l.ID]), false: l.Bytes}[l.Kind == cmq.DoneThere], "seed %d: %+v", seed, l)
				require.Equal(t, l.Kind == cmq.OnlyThere || l.Kind == cmq.PreparedThere, string(l.Body) == h.body[l.ID], "seed %d", seed)
				require.Equal(t, l.Kind.New(), l.Here == cmq.HereNever, "seed %d", seed)
				require.Equal(t, h.deleted[l.ID] && l.Kind != cmq.DecidedThere, l.There == cmq.FateDeleted, "seed %d", seed)
				if got[l.ID] = l.Kind; l.Kind == cmq.DecidedThere {
					require.Equal(t, h.decided[l.ID], l.There, "seed %d", seed)
				}
				seen[l.Kind]++
			}
			require.Equal(t, want, got, "seed %d, round %d", seed, round)
			taker.pages(cmq.Reconcile{Settle: cmq.Dismissed})
			old.pass(2 * time.Second)
			old, taker = taker, old
		}
	}
	require.Len(t, seen, len(cmq.Doubts()))
}
