package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The SDK of the last release fails a request whose response does not confirm one of these settings.
func TestReleasedSettingsStayConfirmed(t *testing.T) {
	confirms := func(table SettingTable, names ...string) {
		for _, name := range names {
			require.True(t, table.Find(name).NeedsConfirmation(), name)
		}
	}
	confirms(new(QueueSettings).Table(),
		"tags", "awsAttributes", "dedupIdOptional", "paused", "sqsExtensions", "awaitedDeadLetterPolicy")
	confirms(new(TopicSettings).Table(), "tags", "awsAttributes", "rewindSeconds")
	confirms(new(SubscriptionSettings).Table(), "awsAttributes", "queueDelay", "awaitedDeadLetterQueueName",
		"newEndpoint", "pushHeaders", "standardWebhooks", "pacing")
}

func TestSettingAboveTheFloorNeedsItsLevel(t *testing.T) {
	const later = FloorLevel + 1
	var value *int64
	table := SettingTable{{Given: &value, AddedIn: later}}
	require.True(t, table[0].NeedsConfirmation())
	require.Zero(t, table.RequiredLevel())

	table[0].GiveNumber(1)
	table.DropZerosAbove(FloorLevel)
	require.EqualValues(t, later, table.RequiredLevel())

	table[0].GiveNumber(0)
	table.DropZerosAbove(later)
	require.EqualValues(t, later, table.RequiredLevel())
	table.DropZerosAbove(FloorLevel)
	require.Zero(t, table.RequiredLevel())
}

func TestCallsWithFieldsUpToTheFloorNeedNoLevel(t *testing.T) {
	for _, call := range []Call{
		&Send{GroupedDelay: true}, &Delete{Receipts: []Receipt{{}}}, &SetShard{Attributes: ShardAttributes{Paused: true}},
	} {
		require.Zero(t, RequiredLevel(call), "%T", call)
	}
}
