package search

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
)

// A fenced site refuses to drop the shard of a subscription, and a twin that has not got it yet has nothing against that.
func TestShardIsDroppedWhenItIsGoneHere(t *testing.T) {
	var now time.Time
	s := Search{req: cmq.Request{Shard: 128, Call: new(cmq.DropShard)}, limit: time.Second}
	c := s.Cross(nil, now)
	require.Equal(t, Turn{Rest: firstRest}, c.Answered(&cmq.Reply{}, nil, 0, now))
	require.Equal(t, Turn{There: true}, c.Answered(&cmq.Reply{Err: cmq.ErrOtherSite}, nil, 0, now))
	require.False(t, c.Answered(&cmq.Reply{Err: cmq.ErrQueueNotExist}, nil, 0, now).Over)
	require.True(t, c.Answered(&cmq.Reply{}, nil, 0, now).Over)
}
