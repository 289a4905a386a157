package process

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGarbageIsBounded(t *testing.T) {
	const mb = 1 << 20
	rows := map[string]struct {
		live uint64
		want int
	}{
		"nothing":               {0, 100},
		"as much as may be":     {128 * mb, 100},
		"a replica catching up": {256 * mb, 50},
		"a million groups":      {300 * mb, 25},
		"millions of locks":     {1024 * mb, 25},
	}
	for name, row := range rows {
		require.Equal(t, row.want, garbagePercent(row.live, row.live/4, MaxGarbageBytes), name)
	}
	require.Equal(t, 50, garbagePercent(1024*mb, 1024*mb, MaxGarbageBytes), "a million queues, which have pointers")
}

// With a live heap of 64 MB, the runtime's default would allow 64 MB of garbage.
func TestGCPercentFollowsGarbageLimit(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	const live, maxGarbage = 64 << 20, 16 << 20
	held := make([]byte, live)
	BoundGarbage(ctx, maxGarbage)
	collectUntil(t, func() bool { return percent() == 25 })

	require.Less(t, heapGoal(), uint64(live+maxGarbage+maxGarbage/2), "collected when so much is there")
	runtime.KeepAlive(held)

	cancel()
	collectUntil(t, func() bool { return percent() == 100 })
}

// percent returns GOGC. Reading it with debug.SetGCPercent could undo a concurrent change.
func percent() uint64 {
	s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// heapGoal returns the heap size at which the next collection starts.
func heapGoal() uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// collectUntil runs collections until ok returns true. Cleanups run shortly after the collection that triggers them.
func collectUntil(t *testing.T, ok func() bool) {
	t.Helper()
	for range 10_000 {
		if ok() {
			return
		}
		runtime.GC()
		runtime.Gosched()
	}
	t.Fatal("the collector was not told")
}

func TestGOGCIsRespected(t *testing.T) {
	t.Setenv("GOGC", "100")
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	held := make([]byte, 64<<20)
	BoundGarbage(t.Context(), 1<<20)
	for range 3 {
		runtime.GC()
	}
	require.Equal(t, 100, debug.SetGCPercent(100))
	runtime.KeepAlive(held)
}
