package flow

import "time"

const (
	// minWindow is what an idle link takes without waiting for a probe. It is half a second at 2 Mbit/s.
	minWindow = 128 << 10
	// targetDelay is how long bytes should wait in the network, in addition to two round trips.
	targetDelay = 250 * time.Millisecond
	// A probe has waited in a queue if it takes lateAfter longer than the round trip.
	lateAfter = 100 * time.Millisecond
	// minSample is the smallest number of bytes whose transmission time can be measured.
	minSample = 16 << 10
	// assumedRate is the speed of a link that was never measured, in bytes per second.
	assumedRate = 250_000
	// ratePeriod is how long a link must stay full before its rate is known.
	ratePeriod = time.Second
	// sampleAge is the time after which a measured transmission time is out of date.
	sampleAge = 10 * time.Second
	// jitterFor is how long a delay that was not due to the bandwidth is remembered, and maxJitter limits that delay.
	jitterFor = 3 * time.Second
	maxJitter = time.Second
)

// mark says how many bytes had been sent, or delivered, at some time.
type mark struct {
	at    time.Time
	bytes int64
}

// meter estimates the properties of a link from the answers to probes.
type meter struct {
	delivered  int64
	answeredAt time.Time // of the latest probe
	recent     []mark    // for each recent answer, the bytes delivered before it

	roundTrip time.Duration // of an empty connection
	jitter    time.Duration // the latest delay that came from a busy processor or a pause
	jitterAt  time.Time

	// The bytes ahead of the probes, and the time that they took. Each probe halves the weight of the earlier ones.
	sampleBytes, sampleSeconds float64

	fullSince mark    // the start of the current rate measurement; zero: the link is not full
	rate      float64 // bytes per second; 0: the link has not been full for ratePeriod
}

// window returns how many bytes may be in flight: as many as the link has just delivered within the target delay. It
// grows exponentially until bytes wait for that long.
func (m *meter) window(now time.Time) int64 {
	if now.Sub(m.jitterAt) > jitterFor {
		m.jitter = 0
	}
	for len(m.recent) > 0 && now.Sub(m.recent[0].at) > targetDelay+2*(m.roundTrip+m.jitter) {
		m.recent = m.recent[1:]
	}
	if len(m.recent) == 0 {
		return minWindow
	}
	return max(minWindow, m.delivered-m.recent[0].bytes)
}

// transit estimates the time to transmit so many bytes. It follows the latest probes, so one pause can inflate it.
func (m *meter) transit(bytes int64) time.Duration {
	switch {
	case bytes < 2*minSample:
		return 0
	case m.sampleBytes == 0:
		return seconds(float64(bytes) / assumedRate)
	}
	return seconds(float64(bytes) * m.sampleSeconds / m.sampleBytes)
}

// drainTime returns the time in which a full link transmits so many bytes, or 0 if the link is not known to be full.
func (m *meter) drainTime(bytes int64) time.Duration {
	if m.rate == 0 {
		return 0
	}
	return seconds(float64(bytes) / m.rate)
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// observe records the answer to a probe that had some bytes ahead of it. backlog says that requests wait for the link.
func (m *meter) observe(probe mark, ahead int64, backlog bool, now time.Time) {
	m.answeredAt = now
	m.recent = append(m.recent, mark{now, m.delivered})
	m.delivered = max(m.delivered, probe.bytes)
	m.roundTrip = min(m.roundTrip, now.Sub(probe.at))
	delay := now.Sub(probe.at) - m.roundTrip
	// A narrow link delivers evenly. If much of the data arrives at once, something else has delayed it.
	if delay > lateAfter && m.deliveredSince(now.Add(-delay/8)) > ahead/3 {
		m.jitter, m.jitterAt = min(delay, maxJitter), now
		delay = 0
	}
	if ahead >= minSample {
		m.sampleBytes = m.sampleBytes/2 + float64(ahead)
		m.sampleSeconds = m.sampleSeconds/2 + delay.Seconds()
	}
	switch since := m.fullSince; {
	case !backlog || delay <= lateAfter+m.jitter:
		m.fullSince, m.rate = mark{}, 0
	case since.at.IsZero():
		m.fullSince = mark{now, m.delivered}
	case now.Sub(since.at) >= ratePeriod && !probe.at.Before(since.at):
		m.rate = float64(m.delivered-since.bytes) / now.Sub(since.at).Seconds()
		m.fullSince = mark{now, m.delivered}
	}
}

// age discards what is out of date on a link that has no probe in flight.
func (m *meter) age(now time.Time) {
	idle := now.Sub(m.answeredAt)
	if idle > ratePeriod {
		m.fullSince, m.rate = mark{}, 0
	}
	// An old sample gets almost no weight. A fast one stays the estimate until the next probe, because assumedRate would
	// prolong the validity of large requests, and so their wait in a failover.
	if idle > sampleAge && m.sampleBytes > 0 {
		m.sampleBytes, m.sampleSeconds = 1, min(m.sampleSeconds/m.sampleBytes, 1.0/assumedRate)
	}
}

// deliveredSince returns the bytes delivered after the first answer since the given time.
func (m *meter) deliveredSince(since time.Time) (bytes int64) {
	for i := len(m.recent) - 1; i > 0 && !m.recent[i-1].at.Before(since); i-- {
		bytes = m.delivered - m.recent[i].bytes
	}
	return bytes
}

// forget records that a probe was lost with the bytes ahead of it.
func (m *meter) forget(probe mark) {
	m.delivered = max(m.delivered, probe.bytes)
	m.recent, m.fullSince, m.rate = nil, mark{}, 0
}
