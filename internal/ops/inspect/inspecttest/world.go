// Package inspecttest creates data directories for the tests of inspect, doctor and recovery. A World writes them with the product's
// stores and state machines but without a running node, so that every byte and every entry is where the test expects it.
package inspecttest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Cluster and Node identify the owner of the directories that World creates.
const (
	Cluster = "test"
	Node    = api.NodeID(1)
	// SegmentSize is small, so that a few messages fill several files.
	SegmentSize = 32 << 10
)

// Start is the cluster time of the first entry.
var Start = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC).UnixMilli()

// World is the data directory of one node: the controller's set with two queues, work (which can be rewound) and other, and data
// set 1 with one shard of each.
type World struct {
	Dir         string
	Work, Other api.ShardID

	t        testing.TB
	node     api.NodeID
	store    *store.Store
	machine  *engine.Machine
	index    uint64
	number   uint64
	now      int64
	counters map[api.ShardID]uint64 // number of deliveries so far, by shard
}

// New creates a data directory. replicas are the nodes that have a replica of each set; the default is Node only.
func New(t testing.TB, replicas ...api.NodeID) *World {
	t.Helper()
	return NewOn(t, Node, replicas...)
}

// NewOn is New for the directory of another node.
func NewOn(t testing.TB, node api.NodeID, replicas ...api.NodeID) *World {
	t.Helper()
	if len(replicas) == 0 {
		replicas = []api.NodeID{node}
	}
	w := &World{t: t, node: node, Dir: t.TempDir(), now: Start, index: 1, counters: map[api.ShardID]uint64{}}
	w.Work, w.Other = api.QueueID(1).Shard(0), api.QueueID(2).Shard(0)
	lock, err := datadir.Claim(vfs.OS(), w.Dir, datadir.Identity{Cluster: Cluster, Node: node})
	require.NoError(t, err)
	require.NoError(t, lock.Close())
	w.controller(replicas)
	w.store = w.create(1, replicas)
	w.machine = engine.New(engine.Config{
		Set: 1, Node: node, FS: vfs.OS(), Dir: w.SetDir(1), Refs: msgindex.Options{Cluster: datadir.ClusterID(Cluster), Set: 1, TailBytes: 1},
	})
	require.NoError(t, w.machine.Restore(1, nil, nil))
	for _, shard := range []api.ShardID{w.Work, w.Other} {
		q := api.DefaultQueueAttributes()
		a := q.ShardAttributes
		if shard == w.Work {
			a.Rewind = time.Hour
		}
		w.Apply(command.Op{Shard: shard, Call: &api.OpenShard{Version: 1, Attributes: a}})
	}
	t.Cleanup(w.Kill)
	return w
}

// SetDir returns the directory of a set's replica.
func (w *World) SetDir(id api.SetID) string { return datadir.SetDir(w.Dir, id) }

// Path returns the path of a file of set 1.
func (w *World) Path(name string) string { return filepath.Join(w.SetDir(1), name) }

func (w *World) options(id api.SetID) store.Options {
	opt := store.Options{
		Cluster: datadir.ClusterID(Cluster), Set: uint16(id), Replica: uint64(w.node), SegmentSize: SegmentSize, CacheBytes: 1 << 20,
		Rand: rand.NewChaCha8([32]byte{byte(id)}),
	}
	if id != api.ControllerSet {
		opt.Message = engine.StoredMessage
	}
	return opt
}

func (w *World) create(id api.SetID, replicas []api.NodeID) *store.Store {
	conf := &raftpb.ConfState{}
	for _, r := range replicas {
		conf.Voters = append(conf.Voters, uint64(r))
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(conf)
	require.NoError(w.t, err)
	s, err := store.Create(vfs.OS(), w.SetDir(id), w.options(id), store.Snapshot{Index: 1, Term: 1, ConfState: data})
	require.NoError(w.t, err)
	return s
}

// controller creates set 0, with the two queues and the topic "news" with its subscription "reader".
func (w *World) controller(replicas []api.NodeID) {
	s := w.create(api.ControllerSet, replicas)
	var nodes []api.Node
	for _, id := range replicas {
		nodes = append(nodes, api.Node{ID: id})
	}
	boot := &meta.Bootstrap{
		Cluster: datadir.ClusterID(Cluster), Nodes: nodes,
		Sets: []api.Set{{ID: 0, Replicas: replicas}, {ID: 1, Replicas: replicas}}, Key: api.AccessKey{ID: "AKIDtest", Secret: "s", Owner: "1", Enabled: true},
	}
	protocol, endpoint := api.ProtocolQueue, "work"
	for i, c := range []meta.Command{
		boot, &meta.CreateQueue{Owner: "1", Name: "work", Shards: 1}, &meta.CreateQueue{Owner: "1", Name: "other", Shards: 1},
		&meta.CreateTopic{Owner: "1", Name: "news"},
		&meta.Subscribe{Owner: "1", Topic: "news", Name: "reader", Settings: api.SubscriptionSettings{Protocol: &protocol, Endpoint: &endpoint}},
	} {
		index := uint64(i + 2)
		data := meta.EncodeBatch(api.FirstLevel, uint64(Node), index, w.now, [][]byte{meta.Encode(c)})
		require.NoError(w.t, s.Log().Append([]segment.Entry{{Index: index, Term: 1, Data: data}}, segment.HardState{Term: 1, Vote: 1, Commit: index}, true))
	}
	require.NoError(w.t, s.Close())
}

// Index returns the index of the last entry of set 1.
func (w *World) Index() uint64 { return w.index }

// Apply appends an entry with these operations and applies it.
func (w *World) Apply(ops ...command.Op) {
	w.t.Helper()
	w.number++
	b := command.NewBuilder()
	b.Reset(command.Header{Level: api.FirstLevel, Proposer: uint64(Node), Number: w.number})
	for _, op := range ops {
		b.Add(op)
	}
	w.index++
	w.now += 1000
	data := append([]byte(nil), b.Finish(w.now)...)
	w.append(data)
	w.machine.Apply(w.index, 1, data)
}

func (w *World) append(data []byte) {
	w.t.Helper()
	err := w.store.Log().Append([]segment.Entry{{Index: w.index, Term: 1, Data: data}}, segment.HardState{Term: 1, Vote: 1, Commit: w.index}, true)
	require.NoError(w.t, err)
}

// Send appends an entry with n messages of size bytes.
func (w *World) Send(shard api.ShardID, n, size int) { w.SendLater(shard, n, size, 0) }

// SendLater is Send with a delay.
func (w *World) SendLater(shard api.ShardID, n, size int, delay time.Duration) {
	w.t.Helper()
	send := &api.Send{Delay: delay}
	for i := range n {
		text := fmt.Sprintf("message %d of entry %d ", i, w.index+1)
		send.Bodies = append(send.Bodies, []byte((text + strings.Repeat(".", size))[:size]))
	}
	w.Apply(command.Op{Shard: shard, Call: send})
}

// Delete appends two entries that receive n messages and delete them.
func (w *World) Delete(shard api.ShardID, n int) {
	w.t.Helper()
	w.Apply(command.Op{Shard: shard, Call: &api.Receive{Max: n, Lock: 30 * time.Second}})
	deletes := new(api.Delete)
	for range n {
		w.counters[shard]++
		deletes.Handles = append(deletes.Handles, api.NewHandle(0, w.counters[shard]))
	}
	w.Apply(command.Op{Shard: shard, Call: deletes})
}

// Snapshot saves a snapshot and then does the maintenance that a node does after one: segments leave the log, and files with few
// live messages are compacted.
func (w *World) Snapshot() {
	w.t.Helper()
	w.SnapshotKeeping(func(live store.Live) store.Live { return live })
}

// SnapshotKeeping is Snapshot, but the maintenance keeps only the messages that keep returns.
func (w *World) SnapshotKeeping(keep func(store.Live) store.Live) {
	w.t.Helper()
	w.machine.StartSnapshot()
	for !w.machine.StepSnapshot(1 << 20) {
	}
	job := w.machine.TakeSnapshot()
	free := func(int) error { return nil }
	parts, files, live, err := job.Run(free)
	require.NoError(w.t, err)
	conf, err := w.store.LatestSnapshot()
	require.NoError(w.t, err)
	err = w.store.SaveSnapshot(store.Snapshot{
		Index: w.index, Term: 1, ConfState: conf.ConfState, Time: w.now, Parts: parts, Refs: files,
	})
	require.NoError(w.t, err)
	_, err = w.store.Maintain(keep(live), w.index, free)
	require.NoError(w.t, err)
	job.Done(nil)
}

// MarkDiverged records in the log, as a replica would, that its state differs from that of the other replicas.
func (w *World) MarkDiverged() {
	w.t.Helper()
	require.NoError(w.t, w.store.Log().SetWrongState(true))
}

// Close closes the store cleanly, as a node does when it is stopped.
func (w *World) Close() {
	w.t.Helper()
	require.NoError(w.t, w.store.Close())
	w.store = nil
}

// Kill leaves the directory as a killed node would. A test needs to call it only if it then works with the files.
func (w *World) Kill() {
	if w.store == nil {
		return
	}
	dir := w.SetDir(1)
	copied := dir + ".copy"
	require.NoError(w.t, os.CopyFS(copied, os.DirFS(dir)))
	require.NoError(w.t, w.store.Close())
	require.NoError(w.t, os.RemoveAll(dir))
	require.NoError(w.t, os.Rename(copied, dir))
	w.store = nil
}

// Flip changes one byte of a file.
func Flip(t testing.TB, path string, offset int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	require.NoError(t, err)
	var b [1]byte
	_, err = f.ReadAt(b[:], offset)
	require.NoError(t, err)
	b[0] ^= 0x10
	_, err = f.WriteAt(b[:], offset)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

// Fingerprint returns the mode, size, modification time and content hash of every file in a directory, by path. If two results are
// equal, the directory was not changed between the calls.
func Fingerprint(t testing.TB, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		text := fmt.Sprintf("%v %d %v ", info.Mode(), info.Size(), info.ModTime())
		if !d.IsDir() {
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			text += fmt.Sprintf("%x", sha256.Sum256(data))
		}
		all[path] = text
		return nil
	})
	require.NoError(t, err)
	if len(all) < 2 {
		require.NoError(t, errors.New("there is nothing in "+dir))
	}
	return all
}
