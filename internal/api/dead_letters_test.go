package api

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestErrorPattern(t *testing.T) {
	for text, want := range map[string]string{
		"":                        "",
		"there is no customer 17": "there is no customer *",
		"order 636d716d-7367-40aa: time-out\n\tat A": "order *: time-out",
		"客户17不存在":                                    "客户*不存在",
		" a\x1b\u202eb ":                             "a  b",
		strings.Repeat("ab ", 300):                   strings.Repeat("ab ", 53) + "ab…",
	} {
		require.Equal(t, want, ErrorPattern(text))
		m := &Message{Source: &Source{Queue: 1, Why: text}}
		require.True(t, (&DeadLetterFilter{Error: &want}).Matches(m))
		require.True(t, (&DeadLetterFilter{Error: &text}).Matches(m))
	}
	other := &Message{Source: &Source{Queue: 1, Why: "no customer 18"}}
	require.False(t, (&DeadLetterFilter{Error: new("no customer 17")}).Matches(other), "a whole text selects only that text")
	require.False(t, new(DeadLetterFilter).Matches(&Message{}))
}

func TestEmptyErrorAlsoSelectsErrorsOfHandlers(t *testing.T) {
	selects := func(cause Cause, why string) bool {
		return (&DeadLetterFilter{Error: new("")}).Matches(&Message{Source: &Source{Queue: 1, Cause: cause, Why: why}})
	}
	require.True(t, selects(CauseReceives, ""))
	require.True(t, selects(CauseReceives, HandlerErrorPrefix+"boom"))
	require.True(t, selects(CauseAge, HandlerErrorPrefix+"boom"))
	require.False(t, selects(CauseConsumer, HandlerErrorPrefix+"boom"))
	require.False(t, selects(CauseReceives, "boom"))
}

func TestSummaryOmitsErrorsIfThereAreTooMany(t *testing.T) {
	var page, all DeadLetterSummary
	add := func(s *DeadLetterSummary, n int) {
		s.AddMessage(&Message{Enqueued: time.UnixMilli(int64(n)), Source: &Source{Queue: 1, Cause: CauseConsumer, Why: strings.Repeat("x", n)}})
	}
	for n := range MaxDeadLetterGroups {
		add(&page, n+1)
	}
	require.Len(t, page.Groups, MaxDeadLetterGroups)
	add(&all, 500)
	all.Add(&page)
	require.True(t, all.ErrorsOmitted)
	require.Equal(t, []DeadLetterGroup{{DeadLetterKey{Source: 1, Cause: CauseConsumer}, MaxDeadLetterGroups + 1, 1, 500}}, all.Groups)
}

func TestWithHeadersKeepsWhatIsNotEdited(t *testing.T) {
	before := MessageAttributes{GroupID: "g", Typed: []TypedAttribute{
		{"blob", "Binary", []byte{0}}, {"changed", "Number", []byte("1")}, {"kept", "Number.int", []byte("2")}, {"removed", "String", []byte("x")},
	}}
	after := before.Pack().WithHeaders(PackedFrom([]byte(`{"added":"a","changed":"one","kept":"2"}`))).Unpack()
	require.Equal(t, MessageAttributes{MessageKeys: before.MessageKeys, Typed: []TypedAttribute{
		{"added", "String", []byte("a")}, before.Typed[0], {"changed", "String", []byte("one")}, before.Typed[2],
	}}, after)
}

func TestEndpointIsFailingUntilASuccessOrALongSilence(t *testing.T) {
	var s PushStatus
	start := time.Unix(1000, 0)
	s.Record(start, PushResult{Answer: "status 500"})
	s.Record(start.Add(time.Minute), PushResult{Answer: "time-out", CircuitOpen: true})
	require.Equal(t, 2*time.Minute, s.Failing(start.Add(2*time.Minute), 0))
	require.Equal(t, time.Hour, s.Failing(start.Add(time.Hour), 1))
	require.Zero(t, s.Failing(start.Add(time.Hour), 0))
	s.Record(start.Add(time.Hour), PushResult{Accepted: true})
	require.Equal(t, PushStatus{LastSuccess: start.Add(time.Hour), LastFailure: start.Add(time.Minute), LastError: "time-out"}, s)
	require.Zero(t, s.Failing(start.Add(time.Hour), 1))
}
