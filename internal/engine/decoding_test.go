package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// copyUntilDecoding copies prepared messages until the target has all bytes of the state. It returns their ids, and the
// answer to the last Follow. The target's background work has not run.
func copyUntilDecoding(t *testing.T) (*copying, []api.MsgID, *answer) {
	a, b := twoSets(t, 0, func(a *api.ShardAttributes) {
		a.Transaction = api.TransactionPolicy{On: true, FirstQueryInterval: time.Hour, MaxQueryCount: 1}
	})
	ids := a.prepare(1, numbered(200)...)
	c := beginCopy(a, b, 2)
	for range 1000 {
		answer, _ := b.submit(api.Request{Call: c.export()})
		b.propose()
		b.applyHeld()
		if b.m.decodings.running > 0 {
			return c, ids, answer
		}
	}
	t.Fatal("the state was not decoded off the loop")
	return nil, nil, nil
}

func TestCopyAnswersWhenItHasDecodedALargeState(t *testing.T) {
	c, ids, answer := copyUntilDecoding(t)
	require.Zero(t, answer.n)
	c.to.runBackground()
	require.Equal(t, 1, answer.n)
	require.Equal(t, broker.Seeding, c.to.m.b.Role(testShard))
	c.finish()
	c.to.decide(true, ids...)
	require.Equal(t, numbered(200), bodies(c.to.receive(200)))
}

func TestDeposedLeaderAnswersWithoutWaitingForADecoding(t *testing.T) {
	c, _, answer := copyUntilDecoding(t)
	c.to.m.Follow()
	require.Equal(t, 1, answer.n)
}

func TestNewFeedDoesNotInstallTheDecodedStateOfAnEarlierOne(t *testing.T) {
	c, ids, _ := copyUntilDecoding(t)
	c.to.runBackground()
	c.from.decide(false, ids[1:]...)
	beginCopy(c.from, c.to, 2).finish()
	require.EqualValues(t, 1, c.to.status().Prepared)
}
