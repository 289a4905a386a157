//go:build integration

package golden

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// The queue was paused by release 0.9.0, and has a time to live of an hour.
func TestPauseOfTheLastReleaseKeepsItsMessages(t *testing.T) {
	const name = "testdata/0.9.0/" + defaultsScene
	v := newVisitor(t, load(t, name+".json"), Unpack(t, name+".tar.gz"))
	v.start(v.r.Time + 3*time.Hour.Milliseconds())
	v.nodes.AwaitNewestLevel()
	queue := v.c.Queue("halted-first")
	require.NoError(t, queue.Resume(v.ctx))
	at, err := queue.Attributes(v.ctx)
	require.NoError(t, err)
	require.EqualValues(t, 4, at.ActiveMsgNum)
	_, err = v.c.Queue("overdue-first").Receive(v.ctx, 0)
	require.ErrorIs(t, err, client.ErrNoMessage)
}
