package diskspace

import (
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// The free space is sampled every forecastSampleIntervals monitoring intervals, and forecastMaxSamples samples are kept. By
	// default they cover an hour.
	forecastSampleIntervals = 6
	forecastMaxSamples      = 60
	// A forecast needs forecastMinSamples samples, and is reported only if the disk fills within forecastHorizon.
	forecastMinSamples = 10
	forecastHorizon    = 30 * 24 * time.Hour
)

// diskForecast predicts when the disk will be full. Under a steady load the free space falls and rises with each
// compaction and each backlog. So only a new low counts as growth: the forecast compares the lowest free space in the
// last quarter of its samples with the lowest in their first half.
type diskForecast struct {
	every time.Duration // time between samples

	mu      sync.Mutex
	next    time.Time
	samples []uint64 // the lowest free bytes in each period
	free    uint64   // at the latest check
	lowest  uint64   // since the latest sample
}

func (f *diskForecast) record(now time.Time, free uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.free = free
	f.lowest = min(f.lowest, free)
	if len(f.samples) == 0 {
		f.lowest = free
	}
	if now.Before(f.next) {
		return
	}
	f.next = f.next.Add(f.every)
	if f.next.Before(now) { // the first sample, or the clock jumped forward
		f.next = now.Add(f.every)
	}
	f.samples = append(f.samples, f.lowest)
	f.lowest = math.MaxUint64
	if len(f.samples) > forecastMaxSamples {
		f.samples = f.samples[1:]
	}
}

// known reports whether there are enough samples for a forecast.
func (f *diskForecast) known() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.samples) >= forecastMinSamples
}

// fullIn returns the seconds until the free space falls to the watermark. It returns nil if there are too few samples, or if that
// will not happen within forecastHorizon.
func (f *diskForecast) fullIn(watermark uint64) *int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := len(f.samples)
	if n < forecastMinSamples {
		return nil
	}
	earlier := slices.Min(f.samples[:n/2])
	low := earlier
	steepest := uint64(0) // the largest drop is ignored, because one large file is not a trend
	for _, sample := range f.samples[n/2:] {
		steepest = max(steepest, low-min(low, sample))
		low = min(low, sample)
	}
	earlier -= steepest
	recent := slices.Min(f.samples[n-n/4:])
	if f.free <= watermark || recent >= earlier {
		return nil
	}
	took := time.Duration(n-n/2-1) * f.every
	left := float64(f.free-watermark) / float64(earlier-recent) * took.Seconds()
	if left > forecastHorizon.Seconds() {
		return nil
	}
	return new(int64(left))
}
