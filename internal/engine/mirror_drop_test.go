package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// beforeDrop commits a request and the deletion of a shard in one entry, and returns the answer to the request.
func (r *rig) beforeDrop(req api.Request, dropped api.ShardID) *answer {
	a, _ := r.submit(req)
	require.Nil(r.t, r.do(api.Request{Shard: dropped, Call: &api.DropShard{}}).Err)
	require.Equal(r.t, 1, a.n)
	return a
}

// A forced failover undoes a deletion that the other site has not received, and the queue continues with the mirror's messages.
func TestDeletionInTheSameEntryDoesNotAcknowledgeAnUnmirroredChange(t *testing.T) {
	t.Run("send", func(t *testing.T) {
		r := twoSites(t, api.SiteWait, nil).a
		require.ErrorIs(t, r.beforeDrop(api.Request{Call: message("m")}, testShard).err, api.ErrUnknownOutcome)
	})
	t.Run("delivery from a topic", func(t *testing.T) {
		r := twoSites(t, api.SiteWait, nil).a
		spread := &api.Spread{
			IDs: []api.MsgID{api.NewMsgID(5, 10, 0)}, Bodies: [][]byte{[]byte("m")},
			Shares: []api.Share{{Shard: testShard, From: api.QueueID(20).Shard(0), Indexes: []uint16{0}}},
		}
		reply := r.beforeDrop(api.Request{Call: spread}, testShard).got.Reply
		require.Equal(t, []*api.Error{api.ErrSiteDown}, reply.Errors)
		require.Equal(t, []uint64{0}, reply.NextTransfers)
	})
	t.Run("publish", func(t *testing.T) {
		p := twoSites(t, api.SiteWait, nil)
		topic, attributes := api.QueueID(20).Shard(0), api.DefaultQueueAttributes().ShardAttributes
		attributes.Site = api.SitePolicy{Mode: api.SiteWait, Home: 1}
		open := &api.OpenShard{Version: 1, Attributes: attributes, Subscriber: &api.Subscriber{Topic: topic}}
		require.Nil(t, p.a.do(api.Request{Shard: api.QueueID(21).Shard(0), Call: open}).Err)
		p.flow()
		publish := api.Request{Shard: topic, Call: &api.Publish{Bodies: [][]byte{[]byte("m")}}}
		require.ErrorIs(t, p.a.beforeDrop(publish, topic).err, api.ErrUnknownOutcome)
	})
}

func TestSendBeforeTheDeletionOfAQueueWithoutMirrorIsAcknowledged(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	a := r.beforeDrop(api.Request{Call: message("m")}, testShard)
	require.NoError(t, a.err)
	require.Len(t, a.got.Reply.IDs, 1)
}
