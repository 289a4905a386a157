package repair

import (
	"cmp"
	"slices"
)

// A download looks for missing messages one window of the log at a time, so that its memory does not grow with the
// backlog. Each window takes one walk over the live messages, and a walk decodes the whole snapshot, with all its
// groups, due times, holes and prepared messages.
const (
	// minWindowBytes is the approximate amount of message data in a window, if the snapshot is small.
	minWindowBytes = 32 << 20
	// windowPerSnapshot is how many times larger than the snapshot a window is at least. All walks together then decode
	// fewer bytes than the messages have, and the list of a window's messages stays in proportion to the state.
	windowPerSnapshot = 4
)

// windowBytes returns the size of the windows for a snapshot of this size.
func windowBytes(snapshot int) uint64 { return max(minWindowBytes, windowPerSnapshot*uint64(snapshot)) }

// span is the entries [lo, hi) with the approximate size of their messages.
type span struct{ lo, hi, bytes uint64 }

// windowsOf returns ascending, disjoint ranges that cover the spans, with at most about limit bytes each. It assumes
// that the bytes of overlapping spans are spread evenly, and never divides an entry.
func windowsOf(spans []span, limit uint64) (windows []span) {
	for _, s := range disjoint(spans) {
		for s.bytes > limit && s.hi-s.lo > 1 {
			perEntry := float64(s.bytes) / float64(s.hi-s.lo)
			entries := min(max(uint64(float64(limit)/perEntry), 1), s.hi-s.lo-1)
			first := span{s.lo, s.lo + entries, min(uint64(perEntry*float64(entries)), s.bytes)}
			windows = append(windows, first)
			s = span{first.hi, s.hi, s.bytes - first.bytes}
		}
		last := len(windows) - 1
		if last < 0 || windows[last].bytes+s.bytes > limit {
			windows = append(windows, s)
			continue
		}
		windows[last].hi = s.hi
		windows[last].bytes += s.bytes
	}
	return windows
}

// disjoint merges overlapping spans.
func disjoint(spans []span) []span {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.lo, b.lo) })
	var out []span
	for _, s := range spans {
		if n := len(out); n > 0 && s.lo < out[n-1].hi {
			out[n-1].hi = max(out[n-1].hi, s.hi)
			out[n-1].bytes += s.bytes
			continue
		}
		out = append(out, s)
	}
	return out
}
