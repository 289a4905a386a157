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

func TestChangeByIDIsForwardedToTheActiveSite(t *testing.T) {
	req := api.Request{Shard: 128, Call: &api.ChangeMessage{Change: api.ChangeDelete}}
	require.True(t, Crosses(req))
	require.True(t, CrossesWithoutLeader(req))
}

// A late change could take the message from a consumer that has received it after the operator's request had ended.
func TestChangeByIDExpires(t *testing.T) {
	now := time.Unix(1, 0)
	s := Search{req: api.Request{Shard: 128, Call: &api.ChangeMessage{Change: api.ChangeRelease, Force: true}}, limit: time.Second}
	s.setExpiry(new(expiry.Validity), expiry.InCluster, now)
	require.True(t, s.withExpiry(s.req).Expires.After(now))
}

// The other site may have a deletion that this site's metadata does not have yet.
func TestReopeningStaysAtThisSite(t *testing.T) {
	require.True(t, Crosses(api.Request{Shard: 128, Call: &api.OpenShard{}}))
	require.False(t, Crosses(api.Request{Shard: 128, Call: &api.OpenShard{Reopen: true}}))
}
