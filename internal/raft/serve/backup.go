package serve

import (
	"strings"
	"sync"

	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve/copylist"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Machine finds the messages that a snapshot needs; see set.Machine.
type Machine interface {
	Live(snapshot []byte, files []msgindex.File) (store.Live, error)
}

// lists is what a leader computes from a pinned snapshot for a backup; see package copylist. With a large backlog
// that can take longer than a request waits, so the results are kept for the repeated request.
type lists struct {
	mu   sync.Mutex // held during a computation; guards all fields
	live store.Live // nil until it is needed, and for a set without messages
	name string     // of the list that was requested last
	data []byte
}

// IsList reports whether Pin.ReadList, and not Read, answers a backup's request.
func IsList(q *fetch.Request) bool {
	return q.Kind == fetch.File && strings.HasPrefix(q.Name, copylist.Prefix)
}

// ReadList responds with the requested part of a list. Any goroutine may call it. The verdict is Retry after an error,
// and while another call is running.
func (x *Pin) ReadList(m Machine, q *fetch.Request, a *fetch.Response) error {
	l := &x.lists
	a.Verdict = fetch.Retry
	locked := l.mu.TryLock()
	if !locked {
		return nil
	}
	defer l.mu.Unlock()
	if l.live == nil {
		live, err := m.Live(x.data, x.files)
		if err != nil {
			return err
		}
		l.live = store.ReadAhead(live, len(x.data))
	}
	if l.name != q.Name {
		data, err := copylist.Encode(l.live, q.Name)
		if err != nil {
			return err
		}
		l.name, l.data = q.Name, data
	}
	readBytes(l.data, q, a)
	return nil
}

// readBytes responds with the requested part of data.
func readBytes(data []byte, q *fetch.Request, a *fetch.Response) {
	rest := data[min(q.Offset, uint64(len(data))):]
	a.Verdict, a.Data, a.Size = fetch.Found, rest[:min(len(rest), q.Limit())], uint64(len(data))
}
