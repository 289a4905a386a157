package repair

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

const (
	// manifestRounds is how often a leader is asked for its manifest; it may have to take a snapshot first. partRounds is how often
	// a responsive owner of a snapshot is asked for one part. After that the download fails, and the replica waits for another
	// snapshot.
	manifestRounds, partRounds = 30, 10
	// messageRounds is how often the peers are asked for missing messages; see fetchMessages.
	messageRounds = 4
	// messageOverhead is the approximate disk space of a fetched message in addition to its body.
	messageOverhead = 64
)

// Download copies another replica's snapshot with everything that it depends on, in this order: the manifest, the snapshot itself,
// the reference files that are missing locally, and every message that the snapshot needs and no local file has. The driver calls
// Next until Done or Failed is set.
type Download struct {
	stepper
	Store           *store.Store
	Fetcher         *fetch.Fetcher
	Live            func(snapshot []byte, files []msgindex.File) (store.Live, error) // see set.Machine
	From            api.NodeID                                                       // owner of the snapshot; 0 if not known yet
	Candidates      []api.NodeID                                                     // possible owners while From is 0; nil means all peers
	MinIndex        uint64                                                           // lowest acceptable snapshot index
	WaitForSnapshot bool                                                             // From may have to take the snapshot first
	Accept          func(now clock.Reading, from api.NodeID, a *fetch.Response) bool // checks an offered snapshot; nil accepts any

	Index, Term uint64
	Conf        *raftpb.ConfState // nil until the manifest has arrived
	Size        int64             // size of the snapshot in bytes
	Snapshot    []byte
	Files       []msgindex.File // with their local names; nil until all have arrived
	Staging     *store.Staging
	Committed   uint64 // messages in the local log up to this index were not fetched
	Omitted     int    // number of messages that were left out; see fetchMessages

	Done    bool // everything has arrived
	Failed  bool // the snapshot or its messages are not available now, or its parts are inconsistent
	Discard bool // Close deletes the downloaded parts

	committed     uint64          // from the latest call of Next
	sum           uint32          // checksum of the snapshot
	files         []msgindex.File // with the owner's names
	todo          []part          // snapshot and files still to fetch; the first is in progress
	data          []byte          // received bytes of todo[0] that are not written yet
	windows       []span          // index ranges still to check for missing messages, ascending
	live          store.Live
	windowsKnown  bool        // windows and live are set
	spaceReserved bool        // there is enough disk space for the missing messages
	missing       []store.Run // messages still to fetch from the window before windows[0]
	found         []store.Message
	unanswered    bool // no peer has answered for some messages, so the download must fail
	flushed       bool
}

// part is a file that is being fetched: a reference file, or the snapshot if the name is empty.
type part struct {
	msgindex.File
	received int64
}

// Complete reports whether the snapshot and the reference files have arrived, so that only messages can be missing.
func (d *Download) Complete() bool { return d.Staging != nil && len(d.todo) == 0 }

// Next advances the download. It either starts a fetch or returns disk work for the driver; nil means that there is no disk work
// now. The local log is known to hold the committed entries up to index committed. full is true if the disk is low on space.
func (d *Download) Next(committed uint64, full bool) *Step {
	d.committed = committed
	switch {
	case d.busy() || d.Done || d.Failed:
	case d.Conf == nil:
		rounds := 1
		if d.WaitForSnapshot {
			rounds = manifestRounds
		}
		d.request(fetch.Request{Kind: fetch.Manifest, Lo: d.MinIndex}, rounds, d.onManifest)
	case d.Staging == nil:
		d.stage()
	case d.data != nil:
		d.write()
	case len(d.todo) > 0:
		q := fetch.Request{Kind: fetch.File, Index: d.Index, Name: d.todo[0].Name, Offset: uint64(d.todo[0].received)}
		if q.Name == "" {
			q.Kind = fetch.Snapshot
		}
		d.request(q, partRounds, d.onPart)
	case d.Files == nil:
		d.verifyFiles()
	case !d.windowsKnown:
		d.findWindows()
	case full && !d.spaceReserved:
		d.reserve()
	case len(d.found) > 0:
		d.storeMessages()
	case d.unanswered: // the next download continues after the stored messages
		d.scheduleWrite(d.Store.Flush, func() { d.Failed = true })
	case len(d.missing) > 0:
		d.fetchMessages()
	case len(d.windows) > 0:
		d.scanWindow()
	case !d.flushed:
		d.scheduleWrite(d.Store.Flush, func() { d.flushed = true })
	default:
		d.Done = true
	}
	return d.takeStep()
}

// request asks for the manifest or for a part. The download fails if the owner stays silent or no longer has the snapshot.
func (d *Download) request(q fetch.Request, rounds int, take func(now clock.Reading, from api.NodeID, a *fetch.Response) fetch.Outcome) {
	w := &fetch.Task{Request: q, Candidates: d.Candidates, MaxRounds: rounds, OnData: take, OnGiveUp: func(clock.Reading, bool) { d.Failed = true }}
	if d.From != 0 {
		w.Candidates = []api.NodeID{d.From}
	}
	d.task = d.Fetcher.Add(w)
}

func (d *Download) onManifest(now clock.Reading, from api.NodeID, a *fetch.Response) fetch.Outcome {
	conf := Membership(a.Conf)
	if conf == nil || a.Index < d.MinIndex || d.Accept != nil && !d.Accept(now, from, a) {
		return fetch.NextPeer
	}
	d.From, d.Index, d.Term, d.Conf, d.Size, d.sum, d.files = from, a.Index, a.Term, conf, int64(a.Size), a.Sum, a.Files
	return fetch.Complete
}

// stage opens the staging area and determines which parts an earlier attempt has already downloaded.
func (d *Download) stage() {
	var staging *store.Staging
	var todo []part
	d.scheduleWrite(func() (err error) {
		if staging, err = d.Store.Stage(d.Index, d.Term, d.sum); err != nil {
			return err
		}
		if err := staging.AddSnapshot(0, nil); err != nil { // an empty set's snapshot has no bytes, but its file must exist
			return err
		}
		has, err := staging.SnapshotSize()
		if err != nil {
			return err
		}
		if has < d.Size {
			todo = append(todo, part{msgindex.File{Size: d.Size}, has})
		}
		need := 2 * d.Size // the downloaded bytes, and the snapshot file built from them
		for _, f := range d.files {
			has, err := staging.RefSize(f)
			if err != nil {
				return err
			}
			if has < f.Size {
				todo = append(todo, part{f, has})
				need += f.Size - has
			}
		}
		return d.Store.ReserveState(need)
	}, func() { d.Staging, d.todo = staging, todo })
}

// onPart receives a part of the snapshot or of a file. If the part does not fit the expected size, either the staged data came from
// another replica that uses the same file names, or the owner's file is damaged. Repeating the request would always give the same
// result, so the staged data is discarded and the download starts over.
func (d *Download) onPart(_ clock.Reading, _ api.NodeID, a *fetch.Response) fetch.Outcome {
	if n := int64(len(a.Data)); n == 0 || d.todo[0].received+n > d.todo[0].Size {
		d.Failed, d.Discard = true, true
	}
	d.data = a.Data
	return fetch.Complete
}

func (d *Download) write() {
	f, data := &d.todo[0], d.data
	d.scheduleWrite(func() error {
		if f.Name == "" {
			return d.Staging.AddSnapshot(f.received, data)
		}
		return d.Staging.AddRef(f.File, f.received, data)
	}, func() {
		d.data = nil
		f.received += int64(len(data))
		if f.received == f.Size {
			d.todo = d.todo[1:]
		}
	})
}

// verifyFiles checks the downloaded data and gives the reference files their local names.
func (d *Download) verifyFiles() {
	var snapshot []byte
	var files []msgindex.File
	d.scheduleWrite(func() (err error) {
		if snapshot, err = d.Staging.Snapshot(); err == nil {
			files, err = d.Staging.Keep(snapshot, d.files)
		}
		return err
	}, func() { d.Snapshot, d.Files = snapshot, append([]msgindex.File{}, files...) })
}

// findWindows determines the index ranges that hold the snapshot's live messages.
func (d *Download) findWindows() {
	var windows []span
	var live store.Live
	d.scheduleRead(func() (err error) {
		if live, err = d.Live(d.Snapshot, d.Files); err != nil || live == nil {
			return err
		}
		var spans []span
		err = live.Weigh(func(lo, hi, bytes uint64) { spans = append(spans, span{lo, hi, bytes}) })
		windows = windowsOf(spans, windowBytes(len(d.Snapshot)))
		return err
	}, func() {
		d.windows = windows
		d.live = live
		d.windowsKnown = true
	})
}

// reserve checks that the missing messages fit on a nearly full disk, so that a download which cannot finish does not use up the
// remaining space.
func (d *Download) reserve() {
	d.Committed = max(d.Committed, d.committed)
	windows, committed := d.windows, d.Committed
	d.scheduleRead(func() error {
		need := d.Size
		add := func(m store.Run) { need += int64(m.Bytes) + int64(m.N)*messageOverhead }
		for _, w := range windows {
			if err := d.eachMissing(w, committed, add); err != nil {
				return err
			}
		}
		return d.Store.ReserveState(need)
	}, func() { d.spaceReserved = true })
}

// scanWindow finds the missing messages of the next window.
func (d *Download) scanWindow() {
	d.Committed = max(d.Committed, d.committed)
	w, committed := d.windows[0], d.Committed
	var want []store.Run
	d.scheduleRead(func() error {
		return d.eachMissing(w, committed, func(m store.Run) { want = append(want, m) })
	}, func() {
		d.windows = d.windows[1:]
		d.missing = want
	})
}

// eachMissing visits the live messages of a window that no local file has.
//
// Live yields the messages by queue and group. In that order, each lookup would read another block of an archive
// file's index, here and on the peer that serves the message. So eachMissing sorts them in the order of the log.
func (d *Download) eachMissing(w span, committed uint64, each func(store.Run)) error {
	var runs []store.Run
	listed := store.RefSet{} // a published message comes once for each subscription
	err := d.live.Each(w.lo, w.hi, func(run store.Run) error {
		eachPart(run, listed.Add, func(part store.Run) { runs = append(runs, part) })
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortFunc(runs, func(a, b store.Run) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Slot, b.Slot))
	})
	for _, run := range runs {
		eachPart(run, func(ref store.Ref) bool { return !d.Store.Has(ref, committed) }, each)
	}
	return nil
}

// eachPart visits the maximal parts of a run whose messages satisfy keep.
func eachPart(run store.Run, keep func(store.Ref) bool, visit func(store.Run)) {
	each := run.Bytes / uint32(max(run.N, 1))
	begin := -1
	for i := range int(run.N) + 1 {
		kept := i < int(run.N) && keep(store.Ref{Index: run.Index, Slot: run.Slot + uint16(i)})
		if kept && begin < 0 {
			begin = i
		}
		if !kept && begin >= 0 {
			n := uint16(i - begin)
			visit(store.Run{Index: run.Index, Slot: run.Slot + uint16(begin), N: n, Bytes: each * uint32(n)})
			begin = -1
		}
	}
}

// fetchMessages requests about one response's worth of missing messages.
//
// It leaves a message out only if an intact peer that has reached the snapshot's index answers that it does not have
// the message. Usually the message has been deleted since the snapshot. The download cannot wait for all other peers
// too, because the set may need this replica in place of a dead one. If the message is still live, the replica counts
// as incomplete afterwards, and keeps asking for it.
func (d *Download) fetchMessages() {
	var refs []store.Ref
	bytes, n := 0, 0
	for ; n < len(d.missing) && bytes < fetch.PartBytes && len(refs)+int(d.missing[n].N) <= fetch.MaxRefs; n++ {
		run := d.missing[n]
		for i := range run.N {
			refs = append(refs, store.Ref{Index: run.Index, Slot: run.Slot + i})
		}
		bytes += int(run.Bytes)
	}
	d.missing = d.missing[n:]
	w := fetch.NewMessagesTask(refs, func(_ clock.Reading, found []store.Message, missing []store.Ref, definitive bool) {
		d.found = found
		if definitive || d.task.AbsentAt(d.Index) {
			d.Omitted += len(missing)
		} else {
			d.unanswered = true
		}
	})
	w.Preferred = d.From
	if d.Omitted == 0 { // after an omission, retries would slow down each part of a deleted backlog
		w.MaxRounds = messageRounds
	}
	d.task = d.Fetcher.Add(w)
}

// storeMessages writes the fetched messages to the store.
func (d *Download) storeMessages() {
	d.scheduleWrite(func() error {
		if err := d.Store.Add(d.found); err != nil || len(d.missing) > 0 {
			return err
		}
		return d.Store.Flush()
	}, func() { d.found = nil })
}

// Close ends the download and returns the cleanup step, if any. Unless Discard is set, the downloaded data stays for the next
// attempt.
func (d *Download) Close() *Step {
	d.Fetcher.Cancel(d.task)
	staging := d.Staging
	d.Staging = nil
	switch {
	case staging == nil:
		return nil
	case !d.Discard:
		return &Step{Run: staging.Close}
	}
	return &Step{Run: func() error {
		if err := staging.Discard(d.Files); err != nil {
			return err
		}
		return d.Store.EnsureReservedBallast()
	}}
}
