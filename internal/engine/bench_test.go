package engine

import (
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/segment"
)

// benchService is a Service whose loop runs every call at once, and whose entries are applied when the benchmark calls turn.
type benchService struct {
	m     *Machine
	s     *Service
	index uint64
	log   map[uint64][]byte
}

func newBenchService() *benchService {
	w := &benchService{index: 2, log: make(map[uint64][]byte)}
	w.m = New(Config{
		Set: 3, Node: 1, Logger: slog.New(slog.DiscardHandler), FS: vfs.NewDisk(rand.New(rand.NewPCG(1, 2))).Mount(),
		Messages: func(refs []store.Ref, got func(int, store.Message, error)) {
			for i, ref := range refs {
				st, err := command.ReadSlot(segment.Data(w.log[ref.Index]), ref.Slot)
				got(i, store.Message{Ref: ref, Time: st.Time, Body: st.Body}, err)
			}
		},
	})
	w.m.Apply(2, 2, nil)
	w.m.Lead(2)
	w.turn() // the raise to the floor
	w.s = &Service{Machine: w.m, Loop: w, Go: func(f func()) { f() }}
	a := api.DefaultQueueAttributes()
	w.m.Submit(start, api.Request{Shard: testShard, Call: &api.OpenShard{Attributes: a.ShardAttributes}}, nil)
	w.turn()
	return w
}

func (w *benchService) Exec(call set.Timed) bool             { call.Run(start); return true }
func (w *benchService) ExecForNextEntry(call set.Timed) bool { return w.Exec(call) }

// turn builds an entry from the queued calls and applies it.
func (w *benchService) turn() {
	if data := w.m.NextEntry(start, 512<<10); data != nil {
		w.index++
		w.log[w.index] = append([]byte(nil), data...) // as raft does
		delete(w.log, w.index-64)
		w.m.Apply(w.index, 2, w.log[w.index])
	}
}

// BenchmarkLife measures a send, a receive and a delete of a 1 KB message on the leader, with 64 operations per entry. It excludes
// the front end, Raft and the disk.
func BenchmarkLife(b *testing.B) {
	const perEntry = 64
	w := newBenchService()
	bodies := [][]byte{make([]byte, 1024)}
	var handles [perEntry][1]api.Handle
	do := func(req api.Request, n int, done func(i int, reply *api.Reply)) {
		for i := range n {
			w.s.Start(req.WithHandles(handles[i][:]), func(reply *api.Reply, err error) {
				if err != nil || reply.Err != nil {
					b.Fatal(err, reply)
				}
				done(i, reply)
			})
		}
		w.turn()
	}
	b.ReportAllocs()
	for left := b.N; left > 0; left -= perEntry {
		n := min(left, perEntry)
		do(api.Request{Shard: testShard, Call: &api.Send{Bodies: bodies}}, n, func(int, *api.Reply) {})
		do(api.Request{Shard: testShard, Call: &api.Receive{Max: 1}}, n, func(i int, reply *api.Reply) { handles[i][0] = reply.Messages[0].Handle })
		do(api.Request{Shard: testShard, Call: &api.Delete{}}, n, func(_ int, reply *api.Reply) {
			if reply.Errors[0] != nil {
				b.Fatal(reply.Errors[0])
			}
		})
	}
}
