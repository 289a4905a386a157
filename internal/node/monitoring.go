package node

import (
	"context"

	"github.com/opencmq/cmq/internal/cmq"
)

// History implements access.Monitoring.
func (u unguarded) History(context.Context, []cmq.Subject, cmq.HistoryQuery) (*cmq.History, error) {
	return nil, cmq.ErrNotYet
}

// Alarms implements access.Monitoring.
func (u unguarded) Alarms(context.Context, string) ([]cmq.Alarm, error) { return nil, cmq.ErrNotYet }
