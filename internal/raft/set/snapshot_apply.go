package set

import (
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/repair"
	"github.com/opencmq/cmq/internal/store"
)

// startInstall installs the downloaded snapshot, reference files and messages as this replica's state, in one disk job. g.snapshot
// is only Raft's metadata; the data is in r.download. then, if not nil, is called afterwards.
func (r *Replica) startInstall(now Now, g *writeGroup, then func()) {
	p := r.download
	if p == nil || !p.Done || p.Index != g.snapshot.GetMetadata().GetIndex() {
		panic("BUG: raft accepted a snapshot whose data is not here")
	}
	snapshot := store.Snapshot{Index: p.Index, Term: p.Term, ConfState: mustMarshal(p.Conf), Refs: p.Files}
	st, generation := r.storage.store, r.generation
	p.installing = true
	r.startDisk(now, &disk.Job{
		Class: disk.Write, Bytes: int(p.Size),
		Work: func() error {
			if err := st.ReserveState(p.Size); err != nil {
				return err
			}
			whole := snapshot
			whole.Parts = [][]byte{p.Snapshot}
			return st.InstallWithBallast(p.Staging, whole, g.hard, p.Committed)
		},
		Done: func(now Now, err error) {
			if generation != r.generation {
				g.responses = nil
			}
			if disk.IsResourceExhausted(err) {
				r.notInstalled(now, err)
				return
			}
			r.installed(now, g, snapshot, err)
			if then != nil {
				then()
			}
		},
	})
}

// notInstalled keeps the current state after an installation failed for lack of space or file handles. If Raft has
// already accepted the new snapshot, Raft is restarted from the state on disk.
func (r *Replica) notInstalled(now Now, err error) {
	p := r.download
	r.log.Error("the snapshot from another replica could not be installed; this replica stays behind and tries again",
		"index", p.Index, "error", err)
	r.disk, p.installing = nil, false
	if r.rn != nil {
		r.download = nil
		r.leaveRaft(&repair.Repair{})
		r.download = p
	}
	r.abandonForSpace(now, err)
	r.reconsiderSnapshot()
}

func (r *Replica) installed(now Now, g *writeGroup, snapshot store.Snapshot, err error) {
	p := r.download
	r.disk, r.download = nil, nil
	if err == nil {
		err = r.machine.Restore(snapshot.Index, p.Snapshot, snapshot.Refs)
	}
	if err != nil {
		r.fail(err)
		return
	}
	r.storage.snapshot, r.storage.conf, r.conf = snapshot, p.Conf, p.Conf
	r.applied, r.appTerm = snapshot.Index, snapshot.Term
	r.digests.resetLocal(r.id)
	r.files.StateReplaced(now, snapshot.Index, len(p.Snapshot))
	r.noSpaceUntil = 0
	r.log.Info("snapshot installed", "index", snapshot.Index, "messages_omitted", p.Omitted)
	r.respond(now, g.responses)
}

func mustMarshal(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return b
}
