package trace

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/event"
)

// told is the story of message 7 at the time 100. The i-th event is of the time i+1, and of one message unless it says otherwise.
func told(events ...event.Event) cmq.Trace {
	s := newStory(&Query{ID: 7, Now: 100, Nodes: func(uint64) []cmq.NodeID { return nil }})
	for i, e := range events {
		e.N = max(e.N, 1)
		s.take(&record{Event: e, time: int64(i + 1)})
	}
	return s.end()
}

func TestStories(t *testing.T) {
	type e = event.Event
	worker := cmq.Who{Key: "worker"}.Caller()
	failed, taken := cmq.Caller("").Reporting(cmq.PushResult{Answer: "500"}), cmq.Caller("").Reporting(cmq.PushResult{Taken: true, Answer: "204"})
	sent, published, received, deleted := e{Kind: event.Sent, ID: 7}, e{Kind: event.Published, ID: 7}, e{Kind: event.Received, Until: 200}, e{Kind: event.Deleted}
	for name, row := range map[string]struct {
		events []e
		want   string
	}{
		"one of a batch":          {[]e{{Kind: event.Sent, ID: 5, Seq: 10, N: 4}, {Kind: event.Deleted, Seq: 10, N: 2}, {Kind: event.Expired, Seq: 12}}, "sent expired =expired"},
		"others":                  {[]e{{Kind: event.Sent, ID: 8}, sent, {Kind: event.Deleted, Lane: 1}, {Kind: event.Deleted, Shard: 1}}, "sent =ready"},
		"delayed":                 {[]e{{Kind: event.Sent, ID: 7, Until: 101}}, "sent =delayed"},
		"locked":                  {[]e{sent, {Kind: event.Received, Until: 200, By: worker}}, "sent received worker =locked worker"},
		"lock ends unnoticed":     {[]e{sent, {Kind: event.Received, Until: 50}}, "sent received lockEnded =ready"},
		"lock found ended":        {[]e{sent, received, {Kind: event.LockEnded, Until: 2, By: worker}}, "sent received lockEnded =ready"},
		"dies of receives":        {[]e{sent, received, {Kind: event.LockEnded, Until: 3, By: worker}, {Kind: event.Exhausted, By: worker}}, "sent received lockEnded worker died maxReceiveCount =dead"},
		"given up, and arrived":   {[]e{sent, {Kind: event.GivenUp, Text: "no"}, {Kind: event.Arrived, ID: 7, Shard: 1}, {Kind: event.Left}}, "sent died consumer no arrived =ready"},
		"cleared":                 {[]e{{Kind: event.Cleared}, sent, {Kind: event.Cleared, Seq: 9}, {Kind: event.Cleared}}, "sent cleared =cleared"},
		"deleted before a clear":  {[]e{sent, deleted, {Kind: event.Cleared}}, "sent deleted =deleted"},
		"rewound only if deleted": {[]e{sent, {Kind: event.Rewound}, deleted, {Kind: event.Rewound}}, "sent deleted rewound =ready"},
		"folded and rewound":      {[]e{{Kind: event.Sent, ID: 7, Lane: 1}, {Kind: event.Deleted, Lane: 1}, {Kind: event.Folded, ID: 7, Lane: 2}, {Kind: event.Rewound, Lane: 2}}, "sent deleted rewound =ready"},
		"committed":               {[]e{{Kind: event.Prepared, ID: 7, Lane: 9}, {Kind: event.Queried, Lane: 9}, {Kind: event.Left, Lane: 9}, {Kind: event.Committed, ID: 7}}, "prepared queried committed =ready"},
		"waits for the next try":  {[]e{published, received, {Kind: event.LockChanged, Until: 200, By: failed}}, "published pushing pushFailed 500 =retrying"},
		"pushed at the second try": {
			[]e{published, received, {Kind: event.LockChanged, By: failed}, {Kind: event.LockChanged, By: failed}, {Kind: event.LockEnded}, received, {Kind: event.Deleted, By: taken}},
			"published pushing pushFailed 500 pushing pushed 204 =pushed",
		},
		"dropped":       {[]e{published, received, {Kind: event.Deleted, By: failed}}, "published pushing pushFailed 500 dropped =dropped"},
		"dies of tries": {[]e{published, received, {Kind: event.LockEnded, Until: 3, By: failed}, {Kind: event.Exhausted, By: failed}}, "published pushing pushFailed 500 died maxReceiveCount =dead"},
	} {
		trace, text := told(row.events...), ""
		for _, s := range trace.Steps {
			text += fmt.Sprintln(s.Kind, s.By.Key, s.Cause, s.Text)
		}
		for _, c := range trace.Copies {
			text += fmt.Sprintln("="+c.State, c.By.Key)
		}
		require.Equal(t, row.want, strings.Join(strings.Fields(text), " "), name)
	}
}

func TestLongStoryKeepsItsBeginningAndItsEnd(t *testing.T) {
	trace := told(slices.Concat([]event.Event{{Kind: event.Sent, ID: 7}}, slices.Repeat([]event.Event{{Kind: event.Received}}, 3*mostSteps), []event.Event{{Kind: event.Deleted}})...)
	require.True(t, trace.Incomplete)
	require.LessOrEqual(t, len(trace.Steps), mostSteps)
	require.Equal(t, cmq.StepSent, trace.Steps[0].Kind)
	require.Equal(t, cmq.StepDeleted, trace.Steps[len(trace.Steps)-1].Kind)
}
