package replay

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// replayAcrossAGap starts replays from before and after a time without a window, and then makes another such gap. The
// function that it returns checks what the replays show.
func (w *world) replayAcrossAGap() (check func(*world)) {
	gap := func() (end time.Time) {
		w.setTopic(api.TopicSettings{RewindSeconds: seconds(0)})
		end = mark().Add(time.Second)
		w.setTopic(api.TopicSettings{RewindSeconds: seconds(time.Hour)})
		mark()
		return end
	}
	before := mark()
	begins := gap()
	w.publish(2)
	w.subscribeQueue("new", api.SubscriptionSettings{ReplayFrom: new(before.UnixMilli())})
	w.subscribeQueue("whole", api.SubscriptionSettings{ReplayFrom: new(begins.UnixMilli())})
	w.subscribeQueue("rewound", api.SubscriptionSettings{})
	require.Equal(w.T, begins.Unix(), w.rewind("rewound", before).HistoryBegins.Unix())
	gap()
	return func(w *world) {
		for _, name := range []string{"new", "rewound"} {
			status := w.awaitFinished(name)
			require.Equal(w.T, before.Unix(), status.From.Unix())
			require.Equal(w.T, begins.Unix(), status.HistoryBegins.Unix())
		}
		require.Zero(w.T, w.awaitFinished("whole").HistoryBegins)
	}
}

func TestBeginningOfTheHistoryOutlastsAMoveAndARestart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 3, time.Hour)
		check := w.replayAcrossAGap()
		check(w)
		w.moveTopic()
		check(w)
		w.StopTogether(w.IDs()...)
		for _, id := range w.IDs() {
			w.Restart(id)
		}
		w.AwaitReady()
		check(w)
	})
}

func TestBeginningOfTheHistoryOutlastsAFailover(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := startPair(t)
		p.link()
		check := p.replayAcrossAGap()
		p.failOver(func() {})
		check(p.world)
	})
}
