package controller

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestAbandonedCommandIsNotProposed(t *testing.T) {
	now := time.Unix(1000, 0)
	g := newGroup(1, func(_ int, cfg *MachineConfig) { cfg.Instant = func() time.Time { return now } })
	g.elect(0)
	g.run(0)
	m, outcomes := g.machines[0], map[string]error{}
	create := func(name string, expires time.Time, cancelled *atomic.Bool) {
		req := api.Request{Call: &api.Meta{Payload: createPayload(name)}, Expires: expires}
		m.SubmitCancellable(req, cancelled, func(_ *api.Reply, err error) { outcomes[name] = err })
	}
	var cancelled atomic.Bool
	create("expired", now.Add(time.Second), nil)
	create("cancelled", time.Time{}, &cancelled)
	create("wanted", now.Add(2*time.Second), new(atomic.Bool))
	now = now.Add(time.Second)
	cancelled.Store(true)
	g.run(0)
	require.Equal(t, map[string]error{"expired": api.ErrExpired, "cancelled": context.Canceled, "wanted": nil}, outcomes)
	require.Len(t, m.cfg.MetadataCache.Table().Queues(owner), 1)
}
