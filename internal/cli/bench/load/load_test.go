package load

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// memoryQueue is a driver whose requests take a millisecond.
type memoryQueue chan string

func (q memoryQueue) Send(_ context.Context, bodies []string, done func(error)) {
	time.AfterFunc(time.Millisecond, func() {
		for _, body := range bodies {
			q <- body
		}
		done(nil)
	})
}

func (q memoryQueue) Receive(context.Context) (Batch, error) {
	select {
	case body := <-q:
		return oneMessage(body), nil
	case <-time.After(time.Second):
		return nil, nil
	}
}

type oneMessage string

func (m oneMessage) Len() int                     { return 1 }
func (m oneMessage) Body(int) string              { return string(m) }
func (m oneMessage) Delete(context.Context) error { return nil }

func TestCompleteSendsAndReceivesTheExactNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := make(memoryQueue, 1000)
		p, err := Complete(t.Context(), Spec{Producers: []Producer{q, q}, Window: 2, Batch: 4, Size: 20, Stamp: true, Sends: 157,
			Consumers: []Consumer{q, q}, Idle: AtOnce})
		require.NoError(t, err)
		require.Equal(t, Counts{Sent: 157, Received: 157}, p.Counts)
		require.InDelta(t, 0.010, p.Seconds(), 1e-9, "40 requests, four at a time; the final empty receives do not count")
		require.EqualValues(t, 40, p.Send.Summary().Count)
		require.Equal(t, Latency{157, 1000, 1000, 1000, 1000, 1000, 1000}, p.EndToEnd.Summary())
	})
}

func TestCompleteEndsAtTheFirstError(t *testing.T) {
	refused := errors.New("refused")
	fail := SendFunc(func(context.Context, []string) error { return refused })
	p, err := Complete(t.Context(), Spec{Producers: []Producer{fail}, Sends: 100})
	require.ErrorIs(t, err, refused)
	require.Equal(t, map[string]int{"refused": 1}, p.Errors)
}

func TestOpenLoop(t *testing.T) {
	for name, row := range map[string]struct {
		spec          Spec
		sent, dropped float64
		slowest       time.Duration
	}{
		"equal pauses":                         {Spec{Rate: 500}, 500, 0, time.Millisecond},
		"random pauses":                        {Spec{Rate: 20_000, Random: true, Window: 100}, 20_000, 0, time.Millisecond},
		"latency counts from the planned time": {Spec{Rate: 4000}, 2000, 0, 500 * time.Millisecond},
		"a limit does not catch up":            {Spec{Rate: 4000, AtMost: true}, 2000, 0, time.Millisecond},
		"full windows shed":                    {Spec{Rate: 40_000, Random: true, Shed: true}, 1830, 38_170, time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				row.spec.Producers = slices.Repeat([]Producer{make(memoryQueue, 30_000)}, 2)
				r := Start(t.Context(), row.spec)
				<-time.After(time.Second)
				p := r.Take()
				r.Finish()
				require.InEpsilon(t, row.sent, p.Sent, 0.1)
				require.InDelta(t, row.dropped, p.Dropped, row.dropped/10)
				require.InEpsilon(t, row.slowest.Microseconds(), p.Send.Summary().Max, 0.01)
			})
		})
	}
}

func TestUsageOfAProcess(t *testing.T) {
	var u Usage
	require.True(t, u.add("12 (a) b) c) S 1 2 3 4 5 6 7 8 9 10 250 50 0 0 20 0 1 0 5 6 7", "rchar: 1\nwrite_bytes: 42\ncancelled_write_bytes: 3\n"))
	require.Equal(t, Usage{CPU: 3 * time.Second, RSS: 7 * int64(os.Getpagesize()), Written: 42}, u)
	require.False(t, u.add("12 (a", ""))
}

func TestPlannedStampIncludesTheDelayOfALateSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slowest := func(planned bool) int64 {
			q := make(memoryQueue, 11)
			p, err := Complete(t.Context(), Spec{
				Producers: []Producer{q}, Rate: 2000, Size: StampSize, Stamp: true, StampPlanned: planned, Sends: 11,
				Consumers: []Consumer{q, q, q}, Receives: 11,
			})
			require.NoError(t, err)
			return p.EndToEnd.Summary().Max
		}
		require.InDelta(t, 5000, slowest(true)-slowest(false), 10, "the last send is planned at 5 ms, and begins at 10 ms")
	})
}
