package contact

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/route/search"
)

// ReportRequestTag marks a peer call in which a node asks what the called node can reach. A node asks only while something is wrong, so a
// healthy cluster exchanges no reports. Release 0.3.0 answers with an error, and then counts as having no report.
//
//	request:  u8 = 248, in place of the version byte of package route
//	response: serves u8 | metadata version | count | nodes that answer it | count | sets whose leader it does not reach
//
// All numbers are uvarints. Further bytes are ignored.
const ReportRequestTag = 0xf8

// reportTTL is how long after its request a report is used.
const reportTTL = time.Second

// report is a peer's view of the cluster.
type report struct {
	askedAt   time.Duration // not encoded
	serves    bool          // it accepts clients
	version   uint64
	reached   []api.NodeID
	unreached []api.SetID
}

func (r *report) encode() []byte {
	b := []byte{0}
	if r.serves {
		b[0] = 1
	}
	return appendIDs(appendIDs(binary.AppendUvarint(b, r.version), r.reached), r.unreached)
}

func appendIDs[T api.NodeID | api.SetID](b []byte, ids []T) []byte {
	b = binary.AppendUvarint(b, uint64(len(ids)))
	for _, id := range ids {
		b = binary.AppendUvarint(b, uint64(id))
	}
	return b
}

func decodeReport(b []byte) (r report, ok bool) {
	in := codec.NewReader(b)
	r.serves = in.Byte() == 1
	r.version = in.Uvarint()
	r.reached = readIDs[api.NodeID](&in)
	r.unreached = readIDs[api.SetID](&in)
	return r, !in.Bad()
}

func readIDs[T api.NodeID | api.SetID](in *codec.Reader) (ids []T) {
	for n := in.Uvarint(); n > 0 && !in.Bad(); n-- {
		ids = append(ids, T(in.Uvarint()))
	}
	return ids
}

// ServeReport answers a call with ReportRequestTag.
func (w *Watcher) ServeReport(reply func([]byte, error) bool) api.Pending {
	r := report{serves: !w.RejectsClients(), version: w.cfg.Meta.Table().Version()}
	for _, id := range w.cfg.Network.Peers() {
		if w.cfg.Network.IsResponsive(id) && w.answers(id) {
			r.reached = append(r.reached, id)
		}
	}
	w.mu.Lock()
	for id, s := range w.searches {
		if s.leader == 0 {
			r.unreached = append(r.unreached, id)
		}
	}
	w.mu.Unlock()
	reply(r.encode(), nil)
	return api.Answered{}
}

// answers reports whether requests are sent directly to a node.
func (w *Watcher) answers(id api.NodeID) bool { return w.cfg.Network.Silence(id) < search.SuspectAfter }

// askPeers requests a report from each peer that answers, if this node has a use for reports.
func (w *Watcher) askPeers(now time.Duration) {
	peers := w.cfg.Network.Peers()
	overdue := slices.ContainsFunc(peers, func(id api.NodeID) bool { return w.cfg.Network.Silence(id) >= overdueAfter })
	w.mu.Lock()
	needed := overdue || w.freshness.NeedsVersions(now)
	w.mu.Unlock()
	if !needed || now-w.askedAt < clock.WakeInterval*3/4 {
		return
	}
	w.askedAt = now
	for _, id := range peers {
		if !w.answers(id) {
			continue
		}
		w.cfg.Network.StartControl(id, []byte{ReportRequestTag}, time.Time{}, func(response []byte, err error) {
			if r, ok := decodeReport(response); ok && err == nil {
				r.askedAt = now
				w.mu.Lock()
				defer w.mu.Unlock()
				w.reports[id] = r
			}
		}, nil)
	}
}

// findPeer returns the lowest id among the answering peers that have a recent report for which match is true, or 0.
func (w *Watcher) findPeer(match func(*report) bool) (found api.NodeID) {
	now := w.realTime.Mono()
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, r := range w.reports {
		if (found == 0 || id < found) && now-r.askedAt < reportTTL && match(&r) && w.answers(id) {
			found = id
		}
	}
	return found
}

// Relay returns a peer that can forward requests to a node which does not answer this one, or 0 if there is none.
func (w *Watcher) Relay(to api.NodeID) api.NodeID {
	return w.findPeer(func(r *report) bool { return slices.Contains(r.reached, to) })
}
