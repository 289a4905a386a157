package trace

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

// found returns one set's findings for message 7 at time 100. Event i has the time i+1, and covers one message unless it specifies
// otherwise.
func found(events ...event.Event) Findings {
	s := newFilter(&Query{ID: 7, Now: 100, Nodes: func(uint64) []api.NodeID { return nil }})
	for i, e := range events {
		e.N = max(e.N, 1)
		s.add(&record{Event: e, time: int64(i + 1)})
	}
	return s.found
}

func buildTrace(events ...event.Event) api.Trace { return Build(found(events...)) }

// describe renders the steps of a trace, followed by the message's state.
func describe(trace api.Trace) string {
	text := ""
	for _, s := range trace.Steps {
		text += fmt.Sprintln(s.Kind, s.By.Key, s.Cause, s.Text)
	}
	for _, c := range trace.Copies {
		text += fmt.Sprintln("="+c.State, c.By.Key)
	}
	if trace.Incomplete {
		text += "incomplete"
	}
	return strings.Join(strings.Fields(text), " ")
}

func TestBuild(t *testing.T) {
	type e = event.Event
	worker := api.CallerInfo{Key: "worker"}.Caller()
	failed, taken := api.Caller("").WithPushResult(api.PushResult{Answer: "500"}), api.Caller("").WithPushResult(api.PushResult{Accepted: true, Answer: "204"})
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
		"dropped":       {[]e{published, received, {Kind: event.Deleted, By: failed}}, "published pushing pushFailed 500 dropped undeliverable =dropped"},
		"damaged":       {[]e{published, received, {Kind: event.Deleted, By: api.Caller("").WithRemoval(api.DiscardDamaged)}}, "published pushing dropped damaged =dropped"},
		"dies of tries": {[]e{published, received, {Kind: event.LockEnded, Until: 3, By: failed}, {Kind: event.Exhausted, By: failed}}, "published pushing pushFailed 500 died maxReceiveCount =dead"},
	} {
		require.Equal(t, row.want, describe(buildTrace(row.events...)), name)
	}
}

func TestBuildAcrossRelocatedShards(t *testing.T) {
	type e = event.Event
	failed := api.Caller("").WithPushResult(api.PushResult{Answer: "500"})
	sent, staged := e{Kind: event.Sent, ID: 7}, e{Kind: event.Relocated, ID: 7}
	at := func(epoch uint64, kind event.Kind) e { return e{Kind: kind, Epoch: epoch} }
	for name, row := range map[string]struct {
		first, second []e
		want          string
	}{
		"nothing happens there": {[]e{sent, {Kind: event.Received, Until: 200}}, []e{staged}, "sent received =locked"},
		"the lock goes along":   {[]e{sent, {Kind: event.Received, Until: 50}}, []e{staged, at(2, event.Deleted)}, "sent received deleted =deleted"},
		"given up and repeated": {[]e{sent}, []e{staged, staged, at(3, event.Deleted)}, "sent deleted =deleted"},
		"there and back":        {[]e{sent, staged, at(3, event.Rewound)}, []e{staged, at(2, event.Deleted)}, "sent deleted rewound =ready"},
		"cleared there":         {[]e{sent}, []e{staged, at(2, event.Cleared)}, "sent cleared =cleared"},
		"deleted while staged":  {[]e{sent, {Kind: event.Deleted}}, []e{staged, at(2, event.Cleared)}, "sent deleted =deleted"},
		"back without it":       {[]e{sent, at(3, event.Cleared)}, []e{staged, at(2, event.Deleted)}, "sent deleted =deleted"},
		"the first set is mute": {nil, []e{staged, at(2, event.Deleted)}, "deleted =deleted incomplete"},
		"committed there":       {[]e{{Kind: event.Prepared, ID: 7, Lane: 9}}, []e{{Kind: event.Relocated, ID: 7, Lane: 9}, {Kind: event.Left, Lane: 9, Epoch: 2}, {Kind: event.Committed, ID: 7, Epoch: 2}}, "prepared committed =ready"},
		"pushed on":             {[]e{{Kind: event.Published, ID: 7}, {Kind: event.Received}}, []e{staged, {Kind: event.LockChanged, By: failed, Epoch: 2}, at(2, event.LockEnded), {Kind: event.Received, Until: 200, Epoch: 2}}, "published pushing pushFailed 500 pushing =locked"},
	} {
		require.Equal(t, row.want, describe(Build(found(row.first...), found(row.second...))), name)
		require.Equal(t, row.want, describe(Build(found(row.second...), found(row.first...))), name)
	}
}

func TestLongTraceKeepsStateOfEachCopy(t *testing.T) {
	tries := slices.Repeat([]event.Event{{Kind: event.Received}}, maxSteps/2)
	other := []event.Event{{Kind: event.Published, ID: 7, Shard: 1}, {Kind: event.Received, Shard: 1}, {Kind: event.Deleted, Shard: 1}}
	f := found(slices.Concat([]event.Event{{Kind: event.Published, ID: 7}}, tries, other, tries, tries, tries)...)
	require.Less(t, len(f.Events), maxSteps+10)
	require.Equal(t, []api.TraceCopy{{State: api.StateReady}, {At: api.TraceLocation{Shard: 1}, State: api.StateDeleted}}, Build(f).Copies)
}

func TestLongTraceKeepsBeginningAndEnd(t *testing.T) {
	trace := buildTrace(slices.Concat([]event.Event{{Kind: event.Sent, ID: 7}}, slices.Repeat([]event.Event{{Kind: event.Received}}, 3*maxSteps), []event.Event{{Kind: event.Deleted}})...)
	require.True(t, trace.Incomplete)
	require.LessOrEqual(t, len(trace.Steps), maxSteps)
	require.Equal(t, api.StepSent, trace.Steps[0].Kind)
	require.Equal(t, api.StepDeleted, trace.Steps[len(trace.Steps)-1].Kind)
}
