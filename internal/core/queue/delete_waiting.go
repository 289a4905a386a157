package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// DeleteWaiting deletes the messages at these positions that a subscription has yet to deliver, and returns their
// number. Failed messages and dead letters stay. outbox says that the shard forwards to a queue.
func (s *Shard) DeleteWaiting(positions []api.Span, outbox bool) (n uint64) {
	if outbox {
		for _, p := range positions {
			n += s.deleteForwarded(p)
			if p.Lane == 0 && s.holdsForQueue() {
				n += s.takeOut(command.LaneSeq{Seq: p.Seq}, p.N, event.Deleted, transferRun{})
			}
		}
		return n
	}
	s.returnFlightsAt(positions)
	for _, p := range positions {
		n += s.takeOut(command.LaneSeq{Lane: p.Lane, Seq: p.Seq}, p.N, event.Deleted, transferRun{})
	}
	return n
}

// returnFlightsAt ends the attempts and the waits for retries at these positions, so that takeOut finds the messages.
// It visits the flights once, because a failing subscription may have very many, each in a lane of its own.
func (s *Shard) returnFlightsAt(positions []api.Span) {
	byLane := make(map[int64][]api.Span)
	for _, p := range positions {
		byLane[p.Lane] = append(byLane[p.Lane], p)
	}
	var ended []flightRef
	s.flights.each(func(f *flight) {
		if slices.ContainsFunc(byLane[f.lane], func(p api.Span) bool { return f.seq-p.Seq < p.N }) {
			ended = append(ended, flightRef{f.lane, f.seq, f.counter})
		}
	})
	slices.SortFunc(ended, flightRef.compare) // every replica must use the same order
	for _, ref := range ended {
		f := s.removeFlight(ref.counter)
		s.returned.add(f.run())
	}
}

// deleteForwarded deletes the messages of a span from an outbox's transfer list. Their transfer numbers remain unused, as
// after an expiry, so the queue still stores each other message once.
func (s *Shard) deleteForwarded(p api.Span) (n uint64) {
	if s.transfers.len() == 0 {
		return 0
	}
	var kept []transferRun
	var deleted []run
	for _, r := range s.transfers.runs {
		if r.lane != p.Lane || r.givenUp || r.to != 0 {
			kept = append(kept, r)
			continue
		}
		before, rest := r.split(p.Seq)
		within, after := rest.split(p.Seq + min(p.N, maxPosition))
		if before.n > 0 {
			kept = append(kept, transferRun{number: r.number, run: before})
		}
		if within.n > 0 {
			deleted = append(deleted, within)
		}
		if after.n > 0 {
			kept = append(kept, transferRun{number: r.number + before.n + within.n, run: after})
		}
	}
	s.transfers.runs = kept
	for _, r := range deleted {
		s.transfers.n -= r.n
		n += r.n
		s.finishDelete(r)
	}
	return n
}
