package cmqtcp

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	pb "github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// batchOf returns a send of n messages with this size.
func batchOf(n, size int, wide *bool) *pb.CMQProto {
	m := batchSendTo(1, "jq", 0)
	m.TcpBatchSendMsg.MsgBody = slices.Repeat([][]byte{bytes.Repeat([]byte("x"), size)}, n)
	m.Wide = wide
	return m
}

func TestOnlyAWideRequestMayHaveMoreThan16Messages(t *testing.T) {
	c := newRig(t, func(*Config) {}).login()
	for _, wide := range []*bool{nil, new(false)} {
		publish := ask(1, cmdBatchPublish)
		publish.Wide = wide
		publish.TcpBatchPublishMsg = &pb.BatchPublishMsg{
			TopicName: new("jt"), MsgBody: slices.Repeat([][]byte{{'x'}}, 17),
		}
		for _, m := range []*pb.CMQProto{batchOf(17, 1, wide), publish} {
			answer := c.call(m)
			require.EqualValues(t, 10370, answer.GetResult())
			require.Equal(t, "msgBody parameter batch size is out of range", answer.GetError())
		}
	}
	require.Len(t, c.call(batchOf(256, 1, new(true))).Msgids, 256)
	require.EqualValues(t, 10370, c.call(batchOf(257, 1, new(true))).GetResult())
}

func TestWideRequestIsLimitedByTheRateOfASet(t *testing.T) {
	for joined, most := range map[int]int{5: 16, 100: 100} {
		c := newRig(t, func(c *Config) { c.MaxJoined = joined }).login()
		require.Len(t, c.call(batchOf(most, 1, new(true))).Msgids, most)
		answer := c.call(batchOf(most+1, 1, new(true)))
		require.EqualValues(t, 10370, answer.GetResult())
		require.Contains(t, answer.GetError(), "a tenth of a second")
	}
}

func TestWideRequestUsesAtMostATenthOfASecondOfTheByteQuota(t *testing.T) {
	c := newRig(t, func(c *Config) {
		c.Quotas = quota.NewLimiter(clock.Real())
		c.Quotas.Set(map[string]*api.AccountQuotas{"me": {Bytes: 20_000}})
	}).login()
	for _, m := range []*pb.CMQProto{batchOf(256, 1000, new(true)), batchOf(2, 60_000, new(true))} {
		answer := c.call(m)
		require.EqualValues(t, 10370, answer.GetResult())
		require.Contains(t, answer.GetError(), "a tenth of a second")
	}
	require.Len(t, c.call(batchOf(100, 10, new(true))).Msgids, 100, "the refused requests have used up the quota")
	require.Len(t, c.call(batchOf(16, 1000, nil)).Msgids, 16)
}
