package witness

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestWitnessServesANewPairWhenTheOldOneHasEnded(t *testing.T) {
	var s State
	ask := func(q Request, now time.Duration) Response {
		a, _ := s.Handle(q, now)
		return a
	}
	now := time.Hour
	require.Empty(t, ask(Request{Pair: "first", Site: 1, Enroll: true}, now).Refusal)
	require.Contains(t, ask(Request{Pair: "second", Site: 1, Enroll: true}, now).Refusal, "another pair")

	ask(Request{Pair: "first", Site: 1, Count: 7, Failover: api.UnlinkSwitch(17, 1, false, 1)}, now)
	a, changed := s.Handle(Request{Pair: "second", Site: 1, Enroll: true}, now)
	require.True(t, changed)
	require.Equal(t, Response{Serial: a.Serial, PeerSilentFor: now}, a, "nothing of the first pair counts for the second")
	require.Equal(t, LinkEnded, ask(Request{Pair: "first", Site: 2, Failover: &api.Switch{SwitchID: 34, OperatorConfirmed: true}}, now).Refusal)

	require.NotEmpty(t, ask(Request{Pair: "third", Site: 1, Enroll: true}, now+abandonedAfter-1).Refusal)
	require.NotEmpty(t, ask(Request{Pair: "third", Site: 1}, now+abandonedAfter).Refusal)
	require.Empty(t, ask(Request{Pair: "third", Site: 1, Enroll: true}, now+abandonedAfter).Refusal)
	require.Contains(t, ask(Request{Pair: "second", Site: 1}, now+abandonedAfter).Refusal, "another pair")
	require.Equal(t, LinkEnded, ask(Request{Pair: "first", Site: 2}, now+abandonedAfter).Refusal)
}

func TestWitnessFromAnOlderCopyGrantsNoLease(t *testing.T) {
	for name, evidence := range map[string]Request{
		"a node has seen a later state":        {Pair: "p", Site: 2, Serial: 2},
		"a site has committed a lost failover": {Pair: "p", Site: 2, Committed: 18},
	} {
		t.Run(name, func(t *testing.T) {
			var s State
			s.Handle(Request{Pair: "p", Site: 1, Enroll: true}, 0)
			older := s
			a, _ := s.Handle(Request{Pair: "p", Site: 2, Failover: &api.Switch{SwitchID: 18}}, 0)
			require.EqualValues(t, 2, a.Serial)
			a, _ = s.Handle(evidence, 0)
			require.Empty(t, a.Refusal, "the current state passes")

			a, changed := older.Handle(evidence, 0)
			require.Equal(t, outdated, a.Refusal)
			require.True(t, changed, "a restart must not forget it")
			a, _ = older.Handle(Request{Pair: "p", Site: 1}, 0)
			require.Equal(t, Response{Refusal: outdated}, a, "the old site gets no lease that lacks the failover")

			older.Handle(Request{Pair: "p", Site: 1, Enroll: true}, 0)
			a, _ = older.Handle(Request{Pair: "p", Site: 2, Serial: evidence.Serial}, 0)
			require.Empty(t, a.Refusal, "the witness can be set again")
		})
	}
}
