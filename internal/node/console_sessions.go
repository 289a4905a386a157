package node

import (
	"context"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/meta"
)

// EndedSessions implements console.Sessions.
func (k keys) EndedSessions(key string) (ended cmq.EndedSessions, recorded bool) {
	table := k.n.meta.Table()
	return table.KeyHistory(key).Sessions, table.Level() >= cmq.EndsSessions
}

// EndSession implements console.Sessions.
func (k keys) EndSession(ctx context.Context, key string, session cmq.ConsoleSession) error {
	return k.n.meta.ChangeRights(ctx, &meta.EndSession{Key: key, Session: session})
}
