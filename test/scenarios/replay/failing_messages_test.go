package replay

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// failure is the way in which a consumer fails on a message.
type failure struct {
	fifo        bool
	releases    bool // it returns the message at once; otherwise it keeps the lock
	deadLetters bool
}

var failures = map[string]failure{
	"held lock":         {},
	"immediate release": {releases: true},
	"FIFO, held lock":   {fifo: true},
	"FIFO, release":     {fifo: true, releases: true},
	"dead letters":      {releases: true, deadLetters: true},
}

const smallQuota = 1000

// replayInsideMargin fills 91 % of the quota with the history, and replays a part of it to the queue late.
func (w *world) replayInsideMargin(how failure, fails func(body string) bool) (history []string, late *sink) {
	w.setQuota(smallQuota)
	from := mark()
	history = w.publish(150, "wanted")
	w.publish(760)
	settings := client.Settings{FIFO: &how.fifo, VisibilityTimeout: new(time.Hour)}
	if how.deadLetters {
		_, err := w.CMQ(1).CreateQueue(w.Context(), "dead", client.Settings{})
		require.NoError(w.T, err)
		settings.DeadLetter = &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 2}
	}
	_, err := w.CMQ(1).CreateQueue(w.Context(), "late", settings)
	require.NoError(w.T, err)
	<-time.After(10 * time.Second) // the account's messages are counted
	w.subscribe("late", api.SubscriptionSettings{
		Protocol: new(api.ProtocolQueue), Endpoint: new("late"), ReplayFrom: new(from.UnixMilli()),
		Tags: &[]string{"wanted"},
	})
	late = &sink{t: w.T, refuse: func(d delivery) bool { return fails(d.Body) }}
	w.consumeOrFail(late, how)
	return history, late
}

func (w *world) consumeOrFail(into *sink, how failure) {
	ctx, stop := context.WithCancel(context.Background())
	var consumer sync.WaitGroup
	w.T.Cleanup(consumer.Wait)
	w.T.Cleanup(stop)
	q := w.CMQ(1).Queue("late")
	consumer.Go(func() {
		for ctx.Err() == nil {
			<-time.After(200 * time.Millisecond) // the time that a message takes
			m, err := q.Receive(ctx, 20*time.Second)
			switch {
			case err != nil:
			case into.add(delivery{Body: m.Body}):
				_ = q.Delete(ctx, m.Handle) // after a failure, await finds the repeats
			case how.releases:
				_ = q.ChangeVisibility(ctx, m.Handle, 0)
			}
		}
	})
}

func TestFailingMessagesThatFitDoNotStallAReplay(t *testing.T) {
	for name, how := range failures {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				w := start(t, 1, 24*time.Hour)
				history, late := w.replayInsideMargin(how, inFirstGroup) // 50 fail, and there is room for 65
				want := withoutFirstGroup(history, w.publish(3, "wanted"))
				require.ElementsMatch(t, want, bodiesOf(late.await(len(want))))
				require.Zero(t, w.awaitFinished("late").Missed)
			})
		})
	}
}

func TestConsumerThatFailsOnEverythingLeavesRoomInTheQuota(t *testing.T) {
	for name, how := range failures {
		if how.deadLetters { // they leave the queue, as deleted messages do
			continue
		}
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				w := start(t, 1, 24*time.Hour)
				w.replayInsideMargin(how, func(string) bool { return true })
				<-time.After(3 * time.Minute)
				require.EqualValues(t, smallQuota*975/1000, w.storedMessages())
				require.Equal(t, api.ReplayAwaitsQuota, w.status("late").Replay.WaitsFor)
			})
		})
	}
}
