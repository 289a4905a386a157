package reconcile

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// history runs random operations on a queue, and records what its clients were told.
type history struct {
	*rand.Rand
	at       *testSite
	held     []api.Message
	prepared []api.MsgID
	body     map[api.MsgID]string

	stored, delivered, deleted map[api.MsgID]bool // since the fork point
	decided                    map[api.MsgID]api.OldSiteState
}

func (h *history) forkPoint() {
	h.stored, h.delivered, h.deleted, h.decided = map[api.MsgID]bool{}, map[api.MsgID]bool{}, map[api.MsgID]bool{}, map[api.MsgID]api.OldSiteState{}
}

func (h *history) run(steps int) {
	for range steps {
		switch r, body := h.at, fmt.Sprint("m", len(h.body)); h.IntN(20) {
		case 0, 1, 2, 3, 4:
			send := &api.Send{Bodies: bodies(body, body, body)[:1+h.IntN(3)], Delay: time.Duration(h.IntN(3)*h.IntN(2)) * time.Second}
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
			id := r.do(pay, &api.Prepare{Bodies: bodies(body)}).IDs[0]
			h.prepared, h.body[id] = append(h.prepared, id), body
		case 15:
			h.decide()
		case 16, 17:
			r.pass(time.Duration(h.IntN(1500)) * time.Millisecond)
		case 18:
			dead := r.do(pay, &api.TransferList{Max: 2})
			r.do(pay, &api.Forget{Number: dead.FirstTransfer + uint64(len(dead.Messages))})
		case 19:
			if h.IntN(8) == 0 {
				r.do(pay, new(api.Clear))
			}
		}
	}
}

func (h *history) finish() {
	if len(h.held) > 0 {
		m := h.held[len(h.held)-1-h.IntN(min(len(h.held), 4))]
		if h.at.do(pay, &api.Delete{Handles: []api.Handle{m.Handle}}).Errors[0] == nil {
			h.deleted[m.ID] = true
		}
	}
}

func (h *history) decide() {
	if len(h.prepared) == 0 {
		return
	}
	d := api.Decision{ID: h.prepared[h.IntN(len(h.prepared))], Commit: h.IntN(3) > 0}
	if h.at.do(pay, &api.Decide{Decisions: []api.Decision{d}}).Errors[0] == nil {
		h.decided[d.ID], h.stored[d.ID] = map[bool]api.OldSiteState{true: api.OldSiteCommitted, false: api.OldSiteRolledBack}[d.Commit], d.Commit
	}
}

// states returns the state of each message that is not deleted, as a peek shows it.
func (r *testSite) states() map[api.MsgID]api.State {
	r.do(pay, &api.Delete{}) // an empty operation applies the timeouts that are due
	states := map[api.MsgID]api.State{}
	for ask := (api.Peek{Max: 16, State: api.StateAll}); ; {
		reply := r.do(pay, new(ask))
		seen, err := api.ReadPayload[api.PeekResult](reply.Payload)
		require.NoError(r.t, err)
		for i, m := range reply.Messages {
			if seen.Messages[i].State != api.StateDeleted {
				states[m.ID] = seen.Messages[i].State
			}
		}
		ask.From = seen.Next
		if ask.From == nil {
			return states
		}
	}
}

// expectedKinds returns the discrepancy kind of each message that the report must contain.
func (h *history) expectedKinds(before, after map[api.MsgID]api.State) map[api.MsgID]api.DiscrepancyKind {
	want := map[api.MsgID]api.DiscrepancyKind{}
	for id := range h.body {
		switch was, is := before[id], after[id]; {
		case was == "" && is == api.StatePrepared:
			want[id] = api.PreparedAtOldSite
		case was == "" && h.stored[id] && is != "":
			want[id] = api.OnlyAtOldSite
		case was == "" && h.stored[id]:
			want[id] = api.DoneAtOldSite
		case was == "":
		case was == api.StatePrepared && h.decided[id] != "":
			want[id] = api.DecidedAtOldSite
		case h.deleted[id]:
			want[id] = api.DeletedAtOldSite
		case is == "" || is == api.StateDead && was != api.StateDead:
			want[id] = api.GoneAtOldSite
		case h.delivered[id]:
			want[id] = api.DeliveredAtOldSite
		}
	}
	return want
}

func randomAttributes(random *rand.Rand) api.ShardAttributes {
	a := attributes()
	a.VisibilityTimeout, a.MsgRetention = time.Second, []time.Duration{4 * time.Second, time.Hour}[random.IntN(2)]
	if random.IntN(2) == 0 {
		a.Rewind = a.MsgRetention
	}
	if random.IntN(2) == 0 {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 2}
	}
	return a
}

// The sites fail over to each other in turn, so that later rounds have the position gaps of earlier ones.
func TestReportMatchesTheModel(t *testing.T) {
	seen := map[api.DiscrepancyKind]int{}
	for seed := range uint64(20) {
		old, dest := twoSites(t)
		h := &history{Rand: rand.New(rand.NewPCG(seed, 1)), body: map[api.MsgID]string{}}
		old.open(pay, randomAttributes(h.Rand))
		for round, failoverEpoch := 0, api.SwitchID(0); round < 3; round++ {
			h.at, failoverEpoch = old, failoverEpoch.Next(dest.id.Site())
			h.forkPoint()
			h.run(40)
			before := old.states()
			old.partition(true)
			h.forkPoint()
			h.run(h.IntN(60))
			want := h.expectedKinds(before, old.states())
			dest.promote(failoverEpoch, pay)
			dest.consume(pay, 2)
			old.demote()
			for n := 1 + h.IntN(8); ; n += 1 + h.IntN(4) {
				old.failAt(n)
				if old.tryReport() == nil {
					break
				}
			}
			old.failAt(0)

			got := map[api.MsgID]api.DiscrepancyKind{}
			for _, l := range dest.entries() {
				require.NotContains(t, got, l.ID, "seed %d", seed)
				require.Equal(t, len(h.body[l.ID]), map[bool]int{true: len(h.body[l.ID]), false: l.Bytes}[l.Kind == api.DoneAtOldSite], "seed %d: %+v", seed, l)
				require.Equal(t, l.Kind == api.OnlyAtOldSite || l.Kind == api.PreparedAtOldSite, string(l.Body) == h.body[l.ID], "seed %d", seed)
				require.Equal(t, l.Kind.StoredAfterFork(), l.NewSite == api.NewSiteNeverReceived, "seed %d", seed)
				require.Equal(t, h.deleted[l.ID] && l.Kind != api.DecidedAtOldSite, l.OldSite == api.OldSiteDeleted, "seed %d", seed)
				got[l.ID] = l.Kind
				if l.Kind == api.DecidedAtOldSite {
					require.Equal(t, h.decided[l.ID], l.OldSite, "seed %d", seed)
				}
				seen[l.Kind]++
			}
			require.Equal(t, want, got, "seed %d, round %d", seed, round)
			dest.pages(api.Reconcile{Settle: api.Dismissed})
			old.pass(2 * time.Second)
			old, dest = dest, old
		}
	}
	require.Len(t, seen, len(api.DiscrepancyKinds()))
}
