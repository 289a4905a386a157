package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestApplyAcceptsAShortRetention: API 3.0 creates such queues, so an export may have them.
func TestApplyAcceptsAShortRetention(t *testing.T) {
	first, second := newDoor(t), newDoor(t)
	must(t, first, "apply", "-f", fileWith(t, "queues: {q: {retention: 30s}}"))
	exported := must(t, first, "export")
	require.Contains(t, exported, "retention: 30s")
	must(t, second, "queue", "create", "q")
	must(t, second, "apply", "-f", fileWith(t, exported))
	require.Empty(t, must(t, second, "diff", "-f", fileWith(t, exported)))
	code, _, _ := call(t, second, "", "diff", "-f", fileWith(t, "queues: {q: {retention: 29s}}"))
	require.Equal(t, exitUsage, code)
}

func TestFormatOfAQueueSubscriptionIsNoDifference(t *testing.T) {
	endpoint := newDoor(t)
	file := fileWith(t, "queues: {q: {}}\ntopics: {t: {subscriptions: {a: {queue: q, format: cloudevents}}}}")
	for _, command := range []string{"apply", "diff"} {
		code, _, errs := call(t, endpoint, "", command, "-f", file)
		require.Equal(t, exitOK, code, command)
		require.Contains(t, errs, "format cloudevents is ignored")
	}
}
