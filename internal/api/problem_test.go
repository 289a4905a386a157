package api

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProblemsOfASubscription(t *testing.T) {
	old := LoadSpan.Milliseconds() + 1
	push := Subscription{Protocol: ProtocolHTTP}
	for want, load := range map[string]Load{
		"[]":                                {Oldest: 5, BlockedGroups: 1, Tally: Tally{Filtered: 9}, All: Flow{Arrived: 2}},
		"[backlog]":                         {Oldest: old},
		"[groups-blocked]":                  {Oldest: old, BlockedGroups: 1},
		"[endpoint-failing groups-blocked]": {Failing: 1, BlockedGroups: 1},
		"[delivery-blocked]":                {Oldest: old, Failing: 1, Blocked: 1},
		"[failed-messages messages-lost]":   {FailedMessages: 1, RecentlyLost: 1},
	} {
		require.Equal(t, want, fmt.Sprint(push.Problems(&load, nil, "")))
	}
	require.Empty(t, push.Problems(&Load{Tally: Tally{Filtered: 9}}, nil, ""), "a quiet subscription")
	require.Equal(t, []Problem{ProblemNoAgent}, push.Problems(&Load{Oldest: old}, nil, ProblemNoAgent))

	toQueue := Subscription{Protocol: ProtocolQueue, Endpoint: "orders"}
	stuck := &QueueLoad{Queue: new(Queue), Oldest: old, BlockedGroups: 1}
	require.Equal(t, []Problem{ProblemQueueBlocked}, toQueue.Problems(new(Load), stuck, ""))
}
