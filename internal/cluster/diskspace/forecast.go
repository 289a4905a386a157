package diskspace

import (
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

// diskForecast predicts when the disk will be full, by extrapolating the recent samples of its free space.
type diskForecast struct {
	every time.Duration // time between samples

	mu      sync.Mutex
	next    time.Time
	samples []uint64 // free bytes
}

func (f *diskForecast) record(now time.Time, free uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Before(f.next) {
		return
	}
	f.next = f.next.Add(f.every)
	if f.next.Before(now) { // the first sample, or the clock jumped forward
		f.next = now.Add(f.every)
	}
	f.samples = append(f.samples, free)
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
	steepest := uint64(0) // the largest drop is ignored, because one large file is not a trend
	for i, before := range f.samples[:n-1] {
		steepest = max(steepest, before-min(before, f.samples[i+1]))
	}
	first, last := f.samples[0]-min(f.samples[0], steepest), f.samples[n-1]
	if last <= watermark || last >= first {
		return nil
	}
	took := time.Duration(n-2) * f.every
	left := float64(last-watermark) / float64(first-last) * took.Seconds()
	if left > forecastHorizon.Seconds() {
		return nil
	}
	return new(int64(left))
}
