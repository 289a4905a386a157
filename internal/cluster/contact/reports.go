package contact

import (
	"encoding/binary"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/cluster/contact/keylease"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// ReportRequestTag marks a peer call in which a node asks what the called node can reach, and for a grant of its lease.
// With a target, it also announces a revocation, and the called node forwards it unless it is the target.
//
//	request:  u8 = 248, in place of the version byte of package route | optional: target node | metadata version
//	response: serves u8 | metadata version | count | nodes that answer it | count | sets whose leader it does not reach |
//	          node | grant | acknowledgement | optional: count, nodes with hung disks, count, sets without a replica
//	grant:           required version | age | count | each: set, count, voters
//	acknowledgement: version | uptime | count | each: node, age
//
// All numbers are uvarints, and durations are nanoseconds. Further bytes are ignored.
const ReportRequestTag = 0xf8

// report is a peer's view of the cluster.
type report struct {
	liveness.Report // AskedAt is not encoded
	version         uint64

	node  api.NodeID
	grant keylease.Grant // zero in the answer to an announcement
	ack   keylease.Ack   // zero in other answers
}

// reportFields writes or reads a response.
func reportFields(f *codec.Form, r *report) {
	f.Bool(&r.Serves)
	codec.Uint(f, &r.version)
	codec.Uints(f, &r.Reached)
	codec.Uints(f, &r.Unreached)
	codec.Uint(f, &r.node)
	codec.Uint(f, &r.grant.Required)
	codec.Int(f, &r.grant.Age)
	for i := range codec.List(f, &r.grant.Sets, 2) {
		codec.Uint(f, &r.grant.Sets[i].Set)
		codec.Uints(f, &r.grant.Sets[i].Voters)
	}
	codec.Uint(f, &r.ack.Version)
	codec.Int(f, &r.ack.Uptime)
	for i := range codec.List(f, &r.ack.Holders, 2) {
		codec.Uint(f, &r.ack.Holders[i].Node)
		codec.Int(f, &r.ack.Holders[i].Age)
	}
	if f.Len() > 0 || len(r.Hung)+len(r.Empty) > 0 { // more to read, or more to write
		codec.Uints(f, &r.Hung)
		codec.Uints(f, &r.Empty)
	}
}

func (r *report) encode() []byte { return codec.Append(nil, reportFields, r) }

func encodeAnnouncement(target api.NodeID, version uint64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint([]byte{ReportRequestTag}, uint64(target)), version)
}

func decodeReport(b []byte) (r report, ok bool) {
	in := codec.NewReader(b)
	r = codec.Read(&in, reportFields)
	return r, !in.Bad()
}

// ServeReport answers a call with ReportRequestTag.
func (w *Watcher) ServeReport(from api.NodeID, request []byte, reply func([]byte, error) bool) api.Pending {
	if w.cfg.Copy.FromFormerCluster() {
		reply(nil, api.ErrDropped)
		return api.Answered{}
	}
	in := codec.NewReader(request[1:])
	target, revocation := api.NodeID(in.Uvarint()), in.Uvarint()
	r := w.ownReport()
	switch {
	case in.Bad():
		w.mu.Lock()
		r.grant = w.lease.Grant(from, w.cfg.Meta.Table().Version(), w.memberships(), w.realTime.Mono())
		w.mu.Unlock()
	case target == w.cfg.Self:
		r.ack = w.acknowledge(revocation)
	default:
		forward := func(response []byte, err error) { reply(response, err) }
		return w.cfg.Network.StartControl(target, encodeAnnouncement(target, revocation), time.Time{}, forward, nil)
	}
	reply(r.encode(), nil)
	return api.Answered{}
}

// ownReport returns what this node reaches.
func (w *Watcher) ownReport() report {
	r := report{
		node: w.cfg.Self, version: w.cfg.Meta.Table().Version(),
		Serves: !w.RejectsClients() && !w.MetadataStale(),
	}
	for _, id := range w.cfg.Network.Peers() {
		if w.cfg.Network.IsResponsive(id) && !w.Peer(id).Suspect() {
			r.Reached = append(r.Reached, id)
		}
	}
	w.mu.Lock()
	if !w.View().Resuming(w.realTime.Mono()) { // a write that spans a pause only seems to hang
		r.Hung = w.observed.Own.Hung
	}
	r.Empty = w.observed.Own.Empty
	for id, s := range w.View().Sets {
		if s.Leaderless {
			r.Unreached = append(r.Unreached, id)
		}
	}
	w.mu.Unlock()
	return r
}

// askPeers requests a report from each peer that answers, unless it has just done so.
func (w *Watcher) askPeers(now time.Duration) {
	if now-w.askedAt < clock.WakeInterval*3/4 {
		return
	}
	w.askedAt = now
	for _, id := range w.cfg.Network.Peers() {
		if w.Peer(id).Suspect() {
			continue
		}
		w.cfg.Network.StartControl(id, []byte{ReportRequestTag}, time.Time{}, func(response []byte, err error) {
			if r, ok := decodeReport(response); ok && err == nil {
				r.AskedAt = now
				w.recordReport(id, r)
			}
		}, nil)
	}
}

func (w *Watcher) recordReport(from api.NodeID, r report) {
	w.mu.Lock()
	w.reports[from] = r
	w.observeLocked()
	w.lease.Receive(from, r.grant, r.AskedAt)
	w.mu.Unlock()
	w.renewLease()
	if r.version > w.cfg.Meta.Table().Version() || w.cfg.Copy.FromFormerCluster() {
		wake.Signal(w.behind)
	}
}
