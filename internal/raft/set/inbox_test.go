package set

import (
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every input that an inbox accepts is processed once and in order, even while the inbox closes. A call may be put again while it
// runs.
func TestInbox(t *testing.T) {
	const producers = 4
	var b inbox
	var put [producers]int
	got := make([][]int, producers)
	type sent struct{ by, n int }
	work := func(input any) {
		s := input.(sent)
		got[s.by] = append(got[s.by], s.n)
	}
	var wg sync.WaitGroup
	for by := range producers {
		wg.Go(func() {
			for b.put(new(Link), sent{by, put[by]}) {
				put[by]++
				if put[by]%100 == 0 {
					runtime.Gosched() // or the inbox grows by a whole time slice of each producer
				}
			}
		})
	}
	for len(got[0]) < 1000 || len(got[1]) < 1000 {
		b.take(work)
		runtime.Gosched()
	}
	b.close(work)
	wg.Wait()
	require.False(t, b.put(new(Link), nil))
	for by := range producers {
		require.Len(t, got[by], put[by])
		for i, n := range got[by] {
			require.Equal(t, i, n)
		}
	}

	b = inbox{}
	l, runs := new(Link), 0
	again := func(any) {
		runs++
		if runs < 3 {
			b.put(l, nil)
		}
	}
	b.put(l, nil)
	for !b.empty() {
		b.take(again)
	}
	require.Equal(t, 3, runs)
}

// BenchmarkInbox measures the cost of passing a request to the loop under contention.
func BenchmarkInbox(b *testing.B) {
	var in inbox
	b.SetParallelism(32)
	b.RunParallel(func(pb *testing.PB) {
		l := new(Link)
		for n := 0; pb.Next(); n++ {
			in.put(l, nil)
			l = new(Link)
			if n%64 == 0 {
				in.take(func(any) {})
			}
		}
	})
}
