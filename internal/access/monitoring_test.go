package access

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
)

type alarming struct {
	unshared
	alarm cmq.Alarm
}

func (a alarming) Alarms(context.Context, string) ([]cmq.Alarm, error) {
	return []cmq.Alarm{a.alarm}, nil
}

func TestAlarmsTellNothingOfOtherAccountsOrOperators(t *testing.T) {
	orders := cmq.Subject{Scope: cmq.ScopeQueue, Name: "orders"}
	b := NewBackend(alarming{alarm: cmq.Alarm{ID: 301, Rule: "r", Subject: orders, Channels: []string{"ops"}, AcknowledgedBy: "k", Comment: "c"}})
	all, denied := b.Authorize(newMember(t, `{"version":"2.0","statement":[{"effect":"allow","action":"cmqqueue:*","resource":"*"}]}`), ListAlarm, "", "")
	require.Nil(t, denied)
	list, err := b.Alarms(t.Context(), all)
	require.NoError(t, err)
	require.Equal(t, []cmq.Alarm{{Rule: "r", Subject: orders}}, list)
}
