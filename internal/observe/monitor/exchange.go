package monitor

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// ReportTag marks the peer call in which a node sends its measurements to every other node:
//
//	request:  u8 = 252, in place of the version byte of package route | Report
//	response: empty
const ReportTag = 0xfc

// reportMetrics periodically measures this node and the sets that it leads, and sends the report to all peers. It also measures while
// the node has no metadata and sends nothing, so that the first reported rates are correct.
func (s *Service) reportMetrics(ctx context.Context, measure func(context.Context, Occupancy) *Report) {
	var sent []api.Pending
	s.eachInterval(ctx, 0, nil, func(time.Time) {
		for _, p := range sent {
			p.Cancel() // calls to a hung node must not accumulate
		}
		sent = nil
		report := measure(ctx, s.occupancy())
		s.Receive(s.cfg.Self, report)
		if s.enabled() {
			payload := report.Append([]byte{ReportTag})
			for _, to := range s.cfg.Network.Peers() {
				sent = append(sent, s.cfg.Network.Start(to, payload, func([]byte, error) {}, nil))
			}
		}
	})
}

// ReceiveReport handles the report from a peer's reportMetrics.
func (s *Service) ReceiveReport(from api.NodeID, payload []byte) error {
	report, err := ReadReport(payload)
	if err == nil {
		s.Receive(from, report)
	}
	return err
}

// HistoryRequestTag marks a peer call in which a node asks for the parts of the metrics history that it is missing:
//
//	request:  u8 = 251, in place of the version byte of package route | history.Store.Inventory
//	response: history.Store.Export
const HistoryRequestTag = 0xfb

const (
	// backfillIntervals is the number of monitoring intervals between two backfills. Right after a start, when a gap is likely, the
	// node backfills in every interval.
	backfillIntervals = 6
	// backfillPause separates two requests, which limits the transfer to about 20 MiB per second.
	backfillPause = 100 * time.Millisecond
)

// recordHistory writes samples to the history. It skips them while the disk is full, because messages need the space.
func (s *Service) recordHistory(samples <-chan *Sample) {
	var warned time.Time
	for sample := range samples {
		if !s.cfg.HasRoom() {
			continue
		}
		if err := s.Record(sample); err != nil && clock.Since(s.cfg.Clock, warned) > time.Hour {
			warned = clock.Instant(s.cfg.Clock)
			s.cfg.Logger.Warn("the history of metrics cannot be written; this node's charts will have a gap", "error", err)
		}
	}
}

func (s *Service) backfillHistory(ctx context.Context) {
	round := 0
	s.eachInterval(ctx, s.cfg.Interval/2, nil, func(time.Time) {
		if !s.enabled() {
			return
		}
		round++
		if round > backfillIntervals && round%backfillIntervals != 0 {
			return
		}
		for _, peer := range s.cfg.Network.Peers() {
			for s.cfg.HasRoom() && s.fetchHistory(ctx, peer) {
				clock.Wait(ctx, s.cfg.Clock, backfillPause, nil)
			}
		}
	})
}

// fetchHistory imports missing history from a peer, and reports whether it stored anything.
func (s *Service) fetchHistory(ctx context.Context, peer api.NodeID) bool {
	ctx, cancel := clock.WithTimeout(ctx, s.cfg.Clock, callTimeout)
	defer cancel()
	question := append([]byte{HistoryRequestTag}, s.cfg.Store.Inventory(s.cfg.Clock.Now())...)
	frames, err := s.cfg.Network.Call(ctx, peer, question)
	stored := 0
	if err == nil {
		stored, err = s.cfg.Store.Import(frames, s.cfg.Clock.Now())
	}
	if err != nil {
		s.cfg.Logger.Debug("the history of metrics could not be fetched from another node", "peer", peer, "err", err)
	}
	return stored > 0
}

// ExportHistory serves a peer's fetchHistory.
func (s *Service) ExportHistory(inventory []byte) ([]byte, error) {
	return s.cfg.Store.Export(inventory)
}
