package set

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/repair"
	"github.com/opencmq/cmq/internal/store"
)

// A replica whose next entry is no longer in the leader's log is seeded from a snapshot. Raft's MsgSnap carries no data and only
// triggers the download. The replica holds the MsgSnap back and fetches the manifest, the snapshot, the missing reference files, and
// every message that the snapshot needs and no local file has.
//
// The MsgSnap is passed to Raft only when all of this is durable, so only then does the leader count the replica as caught up. The
// old state stays in use until then.

const (
	// After a download has run out of disk space, the next one waits for noSpaceBackoff, or for noSpaceBackoffFactor times the
	// failed download's duration if that is longer. The wait ends as soon as the disk has space again. Only downloadBackoff applies
	// if the set needs this replica, or if the error was not a full disk, such as exhausted file handles.
	noSpaceBackoff       = 10 * time.Second
	noSpaceBackoffFactor = 10
	// downloadBackoff is the minimum wait before another download after a disk error.
	downloadBackoff = 2 * time.Second
	// seedingTimeout is how long the leader waits for download requests from a follower before it reports the snapshot to Raft as
	// failed. The MsgSnap may have been lost, or the follower may have restarted. The timeout is longer than the usual time between
	// two requests. A follower with a slower disk keeps its downloaded data when Raft sends another MsgSnap.
	seedingTimeout = maintain.RefetchDelay / 2
)

// download is the driver's state for a snapshot download.
type download struct {
	*repair.Download
	msg        *raftpb.Message // Raft's MsgSnap, held back until the download is done; nil if Raft did not ask
	busy       bool            // a disk step is running
	began      time.Duration
	installing bool // the install job is running
}

// newDownload starts downloading a snapshot whose index is at least min. The source is from or, if that is 0, any node in among.
func (r *Replica) newDownload(now Now, from api.NodeID, among []api.NodeID, min uint64) *download {
	return &download{began: now.Mono, Download: &repair.Download{Store: r.storage.store, Fetcher: r.fetcher, Live: r.machine.Live, From: from, Candidates: among, MinIndex: min}}
}

// seedingPeers holds, on the leader, the time of the latest request from each follower that Raft has sent a MsgSnap. Without this
// timeout, Raft would wait forever if the MsgSnap is lost or the follower restarts during the download.
type seedingPeers map[uint64]time.Duration

// touch records a download request from a follower.
func (f seedingPeers) touch(from api.NodeID, now Now) {
	if _, ok := f[uint64(from)]; ok {
		f[uint64(from)] = now.Mono
	}
}

// expire reports a snapshot failure to Raft for each follower that has stopped sending requests. Raft then sends a new MsgSnap.
func (f *seedingPeers) expire(r *Replica, now Now) {
	if r.leader != r.id {
		*f = nil
		return
	}
	var expired []uint64
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		since, known := (*f)[id]
		switch {
		case pr.State != tracker.StateSnapshot:
			delete(*f, id)
		case !known:
			if *f == nil {
				*f = make(seedingPeers)
			}
			(*f)[id] = now.Mono
		case now.Mono-since >= seedingTimeout:
			expired = append(expired, id)
		}
	})
	for _, id := range expired {
		delete(*f, id)
		r.rn.ReportSnapshot(id, raft.SnapshotFailure)
	}
}

// needsDownload reports whether a MsgSnap requires a download. It does not if the message is stale, or if the log already has that
// entry, so that Raft only advances the commit index.
func (r *Replica) needsDownload(m *raftpb.Message) bool {
	meta := m.GetSnapshot().GetMetadata()
	if m.GetTerm() < r.term || meta.GetIndex() <= r.rn.BasicStatus().GetCommit() {
		return false
	}
	t, err := r.storage.Term(meta.GetIndex())
	return err != nil || t != meta.GetTerm()
}

// handleMsgSnap starts a download for Raft's MsgSnap. A download in progress continues if it is from the same leader or is missing
// only messages. That is safe under any leader, because a snapshot holds only committed state.
func (r *Replica) handleMsgSnap(now Now, from api.NodeID, m *raftpb.Message) {
	meta := m.GetSnapshot().GetMetadata()
	if p := r.download; p != nil {
		if p.Done {
			return
		}
		if p.From == from || p.Complete() {
			p.msg = m
			return
		}
		r.abandonDownload()
	}
	if r.inDownloadBackoff(now) {
		return // the leader will send another MsgSnap
	}
	r.log.Info("fetching a snapshot", "from", from, "index", meta.GetIndex(), "log_ends", r.last)
	lowest := max(meta.GetIndex(), 1)
	if !isMember(meta.GetConfState(), r.id) {
		// Raft would reject this snapshot, which is from before the replica was added. The leader is taking a newer one.
		lowest = meta.GetIndex() + 1
	}
	r.download = r.newDownload(now, from, nil, lowest)
	r.download.msg, r.download.WaitForSnapshot = m, true
}

// stepDownload takes the next step of the download, unless a step is running.
func (r *Replica) stepDownload(now Now) {
	p := r.download
	if p == nil || p.busy || p.Done || r.failed != nil {
		return
	}
	step := p.Next(r.durableCommit(), r.space() != SpaceOK)
	switch {
	case p.Done:
		r.downloaded(now)
	case p.Failed:
		if p.Conf != nil || p.msg != nil {
			r.log.Info("the snapshot that this replica was fetching is not available now, or its parts are inconsistent; waiting for another snapshot", "from", p.From, "index", p.Index)
		}
		r.abandonDownload()
		if r.repair != nil && p.Conf == nil {
			r.repairDownloadFailed(now)
		}
	case step != nil:
		r.runStep(step, &p.busy, func(now Now, err error) { r.downloadStepDone(now, p, err) })
	}
}

// runStep queues a step of a download or a repair as a job.
func (r *Replica) runStep(s *repair.Step, busy *bool, done func(now Now, err error)) {
	*busy = true
	class := disk.Write
	if s.ReadOnly {
		class = disk.Reader
	}
	finish := func(now Now, err error) {
		*busy = false
		if err == nil {
			s.Then()
		}
		done(now, err)
	}
	r.jobs = append(r.jobs, &disk.Job{Class: class, Bytes: fetch.PartBytes, Work: s.Run, Done: finish})
}

// downloadStepDone handles the result of a download's disk step.
func (r *Replica) downloadStepDone(now Now, p *download, err error) {
	if r.download != p {
		r.closeDownload(p)
		return
	}
	if err != nil && r.repair != nil {
		r.repair.retryAt = now.Mono + downloadBackoff
	}
	switch {
	case err == nil:
	case disk.IsResourceExhausted(err):
		r.abandonForSpace(now, err)
	case store.IsDamage(err):
		r.log.Error("the fetched snapshot data is damaged; fetching it again", "error", err)
		r.abandonDownload()
	default:
		r.fail(err)
	}
}

// downloaded decides how to install a finished download.
func (r *Replica) downloaded(now Now) {
	p := r.download
	ahead := p.Index > r.applied // otherwise the log has overtaken the snapshot, and may not even continue it
	switch {
	case r.repair != nil: // stepRepair installs it
	case p.msg == nil && (r.stuckSince == 0 || !ahead): // the disk had space for the log after all
		r.abandonDownload()
	case ahead && (p.msg == nil || r.full != nil || r.defersAppends(now)):
		r.installOutsideRaft()
	default:
		m := proto.Clone(p.msg).(*raftpb.Message) // the MsgSnap may describe an older snapshot than the downloaded one
		m.Snapshot = &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{ConfState: p.Conf, Index: &p.Index, Term: &p.Term}}
		r.stepLocal(m)
		r.dropRejectedSnapshot(now)
	}
}

// abandonForSpace abandons a download that ran out of space or file handles, and starts the backoff. If the disk is full, the staged
// snapshot and files are deleted. Fetched messages stay, because a later attempt can use them.
func (r *Replica) abandonForSpace(now Now, err error) {
	p, backoff := r.download, downloadBackoff
	if r.noSpaceUntil == 0 {
		r.log.Error("no disk space left to copy the data from another replica; retrying periodically", "error", err)
	}
	p.Discard = disk.IsFull(err)
	if p.Discard {
		backoff = max(noSpaceBackoff, noSpaceBackoffFactor*(now.Mono-p.began))
	}
	r.noSpaceAt, r.noSpaceUntil = now.Mono, now.Mono+backoff
	r.abandonDownload()
}

// inDownloadBackoff reports whether downloads are paused because the last one ran out of space.
func (r *Replica) inDownloadBackoff(now Now) bool {
	return now.Mono < r.noSpaceUntil && (r.dispensable(now) || now.Mono < r.noSpaceAt+downloadBackoff)
}

// dropRejectedSnapshot abandons the download if Raft did not accept its MsgSnap, because the message's term is over or the log has
// caught up meanwhile.
func (r *Replica) dropRejectedSnapshot(now Now) {
	p := r.download
	if !r.rn.HasReady() {
		r.abandonDownload()
		return
	}
	rd := r.rn.Ready()
	accepted := rd.Snapshot != nil && rd.Snapshot.GetMetadata().GetIndex() == p.Index
	r.handle(now, rd)
	if !accepted {
		r.abandonDownload()
	}
}

func (r *Replica) abandonDownload() {
	p := r.download
	if p == nil || p.installing {
		return
	}
	r.download = nil
	if !p.busy {
		r.closeDownload(p)
	}
}

func (r *Replica) closeDownload(p *download) {
	r.files.NoteDeletion() // its files stay for the next download, which may never come
	if s := p.Close(); s != nil {
		done := func(_ Now, err error) { r.failIfPermanent(err) }
		r.jobs = append(r.jobs, &disk.Job{Class: disk.Write, Bytes: fetch.PartBytes, Work: s.Run, Done: done})
	}
}
