package serve

import (
	"slices"
	"strings"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve/copylist"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Machine finds the messages that a snapshot needs; see set.Machine.
type Machine interface {
	Live(snapshot []byte, files []msgindex.File) (store.Live, error)
}

// derived is what a leader computes from a pinned snapshot for a backup; see package copylist. With a large backlog
// that can take longer than a request waits, so the results are kept for the repeated request.
type derived struct {
	mu       sync.Mutex // held during a computation; guards all fields
	live     store.Live // nil until it is needed, and for a set without messages
	standIn  []byte
	listName string // of the list that was requested last
	list     []byte
}

// Derives reports whether ReadDerived, and not Read, answers a backup's request for a part of the pinned snapshot.
func (x *Pin) Derives(q *fetch.Request) bool {
	if q.Kind == fetch.File {
		return strings.HasPrefix(q.Name, copylist.Prefix) || copylist.IsSnapshotFile(q.Name)
	}
	return q.Kind == fetch.Snapshot && x.StandIn
}

// ReadDerived fills in the manifest of a stand-in snapshot, or the response to a request for which Derives is true. Any
// goroutine may call it. The verdict is Retry after an error, and while another call is running.
func (x *Pin) ReadDerived(set api.SetID, m Machine, q *fetch.Request, a *fetch.Response) (err error) {
	d := &x.derived
	a.Verdict = fetch.Retry
	locked := d.mu.TryLock()
	if !locked {
		return nil
	}
	defer d.mu.Unlock()
	if d.live == nil {
		d.live, err = m.Live(x.data, x.files)
		if err != nil {
			return err
		}
	}
	switch {
	case q.Kind == fetch.Manifest:
		return x.describeStandIn(set, a)
	case q.Kind == fetch.Snapshot:
		readBytes(d.standIn, q, a)
	case copylist.IsSnapshotFile(q.Name):
		readBytes(x.data, q, a)
	default:
		return d.readList(q, a)
	}
	return nil
}

func (x *Pin) describeStandIn(set api.SetID, a *fetch.Response) (err error) {
	d := &x.derived
	files := append(slices.Clone(x.files), copylist.SnapshotFile(x.Index, x.data))
	if d.standIn == nil {
		d.standIn, err = copylist.StandIn(set, d.live, files)
		if err != nil {
			return err
		}
	}
	a.Verdict, a.Index, a.Term, a.Files = fetch.Found, x.Index, x.term, files
	a.Size, a.Sum = uint64(len(d.standIn)), store.SnapshotSum(d.standIn)
	return nil
}

func (d *derived) readList(q *fetch.Request, a *fetch.Response) error {
	if d.listName != q.Name {
		list, err := copylist.Encode(d.live, q.Name)
		if err != nil {
			return err
		}
		d.listName, d.list = q.Name, list
	}
	readBytes(d.list, q, a)
	return nil
}

// readBytes responds with the requested part of data.
func readBytes(data []byte, q *fetch.Request, a *fetch.Response) {
	rest := data[min(q.Offset, uint64(len(data))):]
	a.Verdict, a.Data, a.Size = fetch.Found, rest[:min(len(rest), q.Limit())], uint64(len(data))
}
