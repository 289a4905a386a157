package search

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/expiry"
)

// A fenced site refuses to drop a subscription's shard, while a mirror that does not have the shard yet reports success.
func TestShardIsDroppedWhenItIsGoneHere(t *testing.T) {
	var now time.Time
	s := Search{req: api.Request{Shard: 128, Call: new(api.DropShard)}, limit: time.Second}
	c := s.Cross(nil, new(expiry.Validity), now)
	require.Equal(t, Turn{Backoff: minBackoff}, c.Answered(&api.Reply{}, nil, 0, now))
	require.Equal(t, Turn{There: true}, c.Answered(&api.Reply{Err: api.ErrOtherSite}, nil, 0, now))
	require.False(t, c.Answered(&api.Reply{Err: api.ErrQueueNotExist}, nil, 0, now).Done)
	require.True(t, c.Answered(&api.Reply{}, nil, 0, now).Done)
}
