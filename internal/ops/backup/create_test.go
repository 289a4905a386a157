package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/test/support/fakes3"
)

// fakeCluster is a Source that has only the controller's set. Tests with messages are in packages node and test/e2e.
type fakeCluster struct {
	index  uint64        // of its snapshot, which is part of the object's name; at least 2
	slow   time.Duration // how long the download of the snapshot takes
	during func()        // is called before that download; may be nil
}

func (fakeCluster) Cluster(context.Context) (*Cluster, error) {
	return &Cluster{Name: "test", ID: 1, Stamp: 1, Level: api.FloorLevel, Sets: []api.SetID{api.ControllerSet}}, nil
}

func (c fakeCluster) Ask(ctx context.Context, _ api.SetID, q *api.AskReplica) ([]byte, error) {
	m, err := transport.Decode(q.Message)
	if err != nil {
		return nil, err
	}
	state := meta.New()
	plan := controller.Plan(1, []api.Node{{ID: 1}}, api.AccessKey{}, &api.Limits{})
	state.ApplyBatch(&meta.Batch{Level: api.FirstLevel, Commands: []meta.Command{plan}})
	snapshot := state.Table().Encode()
	a := &fetch.Response{
		ID: m.Request.ID, Kind: m.Request.Kind, Verdict: fetch.Found, Index: c.index, Term: 1, Commit: c.index, Size: uint64(len(snapshot)), Sum: codec.Checksum(snapshot),
	}
	if m.Request.Kind == fetch.File { // the list of messages is empty
		a.Size = 0
	}
	if m.Request.Kind == fetch.Snapshot {
		if c.during != nil {
			c.during()
		}
		a.Data = snapshot[m.Request.Offset:]
		err = systemRuntime{}.Sleep(ctx, c.slow)
	}
	return transport.Encode(&set.Message{Response: a}), err
}

// direct is a transport that calls a handler without a socket, so that it works in virtual time.
type direct struct {
	http.Handler
	before func(*http.Request) error // an error is the result of the request; may be nil
}

func (d direct) RoundTrip(r *http.Request) (*http.Response, error) {
	err := context.Cause(r.Context())
	if err == nil && d.before != nil {
		err = d.before(r)
	}
	if err != nil {
		return nil, err
	}
	if r.Body == nil {
		r.Body = http.NoBody
	}
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r)
	resp := w.Result()
	resp.Request = r
	return resp, nil
}

func inBucket(b *fakes3.Bucket, before func(*http.Request) error) *S3 {
	return &S3{Endpoint: "http://127.0.0.1", Bucket: "b", Prefix: "p", Credentials: awscredentials.Static("id", "key", ""), Transport: direct{b, before}}
}

// inEachDestination runs a test in virtual time, with an empty directory and with an empty bucket.
func inEachDestination(t *testing.T, test func(*testing.T, Destination)) {
	t.Run("directory", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, Dir(t.TempDir())) }) })
	t.Run("bucket", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, inBucket(fakes3.New("b"), nil)) }) })
}

// create makes a generation whose snapshot has the given index, a second after the last one.
func create(t *testing.T, p Destination, index uint64, keep int) *Result {
	t.Helper()
	require.NoError(t, systemRuntime{}.Sleep(t.Context(), time.Second))
	r, err := Create(t.Context(), fakeCluster{index: index}, p, Options{Keep: keep})
	require.NoError(t, err)
	return r
}

func newDisk() *vfs.Disk { return vfs.NewDisk(rand.New(rand.NewPCG(1, 1))) }

// restorableIndexes verifies and restores each generation, and returns the indexes of their snapshots by generation.
func restorableIndexes(t *testing.T, p Destination) map[int]uint64 {
	t.Helper()
	generations, damage, err := List(t.Context(), p)
	require.NoError(t, err)
	require.Empty(t, damage)
	indexes := map[int]uint64{}
	for _, m := range generations {
		v, err := Verify(t.Context(), p, m.Generation)
		require.NoError(t, err)
		require.NoError(t, v.Err())
		r, err := Restore(t.Context(), p, Target{FS: newDisk().Mount(), Dir: "data", Node: 1, Generation: m.Generation, Plaintext: true})
		require.NoError(t, err)
		require.Equal(t, m.Generation, r.Generation)
		indexes[m.Generation] = v.Sets[0].Index
	}
	return indexes
}

func objectNames(t *testing.T, p Destination, prefix string) []string {
	t.Helper()
	list, err := p.List(t.Context(), prefix)
	require.NoError(t, err)
	return list
}

func TestGenerationsAreKeptAndPruned(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		for index := uint64(11); index <= 13; index++ {
			create(t, p, index, 0)
		}
		require.Equal(t, map[int]uint64{2: 12, 3: 13}, restorableIndexes(t, p), "the default")
		create(t, p, 14, 3)
		require.Equal(t, 3, create(t, p, 14, 0).Keep, "a run without --keep does not shorten the retention")
		require.Equal(t, map[int]uint64{3: 13, 4: 14, 5: 14}, restorableIndexes(t, p))
		require.Len(t, objectNames(t, p, "set-"), 2, "generations 4 and 5 share their object")

		_, err := Verify(t.Context(), p, 2)
		require.ErrorContains(t, err, "has no generation 2; it has: 3, 4, 5")

		require.NoError(t, p.Put(t.Context(), "set-notes.txt", []byte("of the operator")))
		create(t, p, 14, 1)
		require.Equal(t, map[int]uint64{6: 14}, restorableIndexes(t, p))
		require.Len(t, objectNames(t, p, "set-000/"), 1)
		require.Len(t, objectNames(t, p, "set-notes"), 1)
	})
}

// truncatedCluster is a fakeCluster that truncates its log, and takes a snapshot at logEnd, while a backup pins the first snapshot.
type truncatedCluster struct {
	fakeCluster
	logEnd uint64
}

func (c *truncatedCluster) Ask(ctx context.Context, id api.SetID, q *api.AskReplica) ([]byte, error) {
	m, err := transport.Decode(q.Message)
	if err != nil {
		return nil, err
	}
	if m.Request.Kind == fetch.Entries {
		a := &fetch.Response{ID: m.Request.ID, Kind: fetch.Entries, Verdict: fetch.Absent, First: c.logEnd + 1, Last: c.logEnd}
		return transport.Encode(&set.Message{Response: a}), nil
	}
	raw, err := c.fakeCluster.Ask(ctx, id, q)
	c.index = c.logEnd
	return raw, err
}

func TestBackupStartsAgainIfTheLogWasTruncated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Dir(t.TempDir())
		_, err := Create(t.Context(), &truncatedCluster{fakeCluster{index: 2}, 7}, p, Options{})
		require.NoError(t, err)
		require.Equal(t, map[int]uint64{1: 7}, restorableIndexes(t, p))
	})
}

// restlessCluster is a fakeCluster that loses each pin when the log is copied, and before the snapshot is.
type restlessCluster struct{ fakeCluster }

func (c *restlessCluster) Ask(ctx context.Context, id api.SetID, q *api.AskReplica) ([]byte, error) {
	m, err := transport.Decode(q.Message)
	if err != nil {
		return nil, err
	}
	a := &fetch.Response{ID: m.Request.ID, Kind: m.Request.Kind, Verdict: fetch.Found, Term: 1, Commit: c.index + 1}
	switch a.Kind {
	case fetch.LogEnd:
	case fetch.Entries:
		a.Entries = []*raftpb.Entry{{Index: new(c.index + 1), Term: new(uint64(1))}}
	case fetch.Snapshot:
		c.index++
		if c.index > 100 {
			return nil, errors.New("the backup restarts for ever")
		}
		return nil, ErrNotKept
	default:
		return c.fakeCluster.Ask(ctx, id, q)
	}
	return transport.Encode(&set.Message{Response: a}), nil
}

func TestBackupThatStoresNothingNewFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := Create(t.Context(), &restlessCluster{fakeCluster{index: 2}}, Dir(t.TempDir()), Options{})
		require.ErrorIs(t, err, ErrNotKept)
		require.ErrorContains(t, err, "nothing new in 10 attempts")
		require.ErrorContains(t, err, "storage.hard_free_bytes")
		require.ErrorContains(t, err, "add space, or stop the consumers")
	})
}

// TestBackupOfRelease02IsContinued starts from a backup of release 0.2.0, which has only backup.json, without a generation number.
func TestBackupOfRelease02IsContinued(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		old := create(t, p, 11, 0).Manifest
		old.Generation, old.Keep = 0, 0
		require.NoError(t, old.write(t.Context(), p, manifestName))
		require.Equal(t, map[int]uint64{1: 11}, restorableIndexes(t, p), "an interrupted run has given it a number")
		require.NoError(t, p.Remove(t.Context(), generationName(1)))
		require.Equal(t, map[int]uint64{1: 11}, restorableIndexes(t, p))

		create(t, p, 12, 0)
		require.Equal(t, map[int]uint64{1: 11, 2: 12}, restorableIndexes(t, p))
		head, err := read(t.Context(), p, manifestName)
		require.NoError(t, err)
		require.EqualValues(t, 12, head.Sets[0].Index, "release 0.2.0 restores the newest generation")
	})
}

func TestDamagedManifest(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		ctx := t.Context()
		create(t, p, 11, 3)
		create(t, p, 12, 0)
		for _, name := range []string{manifestName, generationName(2)} { // either copy is enough
			good, err := p.Get(ctx, name)
			require.NoError(t, err)
			require.NoError(t, p.Put(ctx, name, good[:len(good)/2]))
			v, err := Verify(ctx, p, Newest)
			require.NoError(t, err)
			require.ErrorContains(t, v.Err(), name+" is damaged")
			r, err := Restore(ctx, p, Target{FS: newDisk().Mount(), Dir: "data", Node: 1})
			require.NoError(t, err)
			require.Equal(t, 2, r.Generation)
			require.NoError(t, p.Put(ctx, name, good))
		}
		require.NoError(t, p.Put(ctx, manifestName, []byte("{}")))
		require.NoError(t, p.Put(ctx, generationName(2), []byte("{")))
		_, err := Restore(ctx, p, Target{FS: newDisk().Mount(), Dir: "data", Node: 1})
		require.ErrorContains(t, err, "generation 2 cannot be used", "an older one is not restored in its place")
		create(t, p, 13, 0)
		require.Equal(t, map[int]uint64{1: 11, 3: 13}, restorableIndexes(t, p))
	})
}

func TestSecondWriterIsRefused(t *testing.T) {
	inEachDestination(t, func(t *testing.T, p Destination) {
		create(t, p, 11, 1)
		copying, slow := make(chan struct{}), make(chan error)
		go func() {
			_, err := Create(t.Context(), fakeCluster{index: 12, slow: time.Hour, during: func() { close(copying) }}, p, Options{})
			slow <- err
		}()
		<-copying
		for range 2 { // the second time, the first writer has renewed its lease many times
			began := time.Now()
			_, err := Create(t.Context(), fakeCluster{index: 13}, p, Options{})
			require.ErrorIs(t, err, ErrLocked)
			require.Less(t, time.Since(began), 2*leaseRenewal)
			require.Equal(t, map[int]uint64{1: 11}, restorableIndexes(t, p))
			require.NoError(t, systemRuntime{}.Sleep(t.Context(), 10*leaseExpiry))
		}
		require.NoError(t, <-slow)
		require.Equal(t, map[int]uint64{2: 12}, restorableIndexes(t, p))
		require.Empty(t, objectNames(t, p, leaseFolder))
	})
}

// In TestWritersThatStartTogether every request takes the same time, so that all writers see an empty locks/ and then collide.
func TestWritersThatStartTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := inBucket(fakes3.New("b"), func(r *http.Request) error { return systemRuntime{}.Sleep(r.Context(), 10*time.Millisecond) })
		errs := make([]error, 5)
		var writers sync.WaitGroup
		for i := range errs {
			writers.Go(func() {
				_, errs[i] = Create(t.Context(), fakeCluster{index: uint64(11 + i), slow: time.Minute}, p, Options{})
			})
		}
		writers.Wait()
		winners := map[int]uint64{}
		for i, err := range errs {
			if !errors.Is(err, ErrLocked) {
				require.NoError(t, err)
				winners[len(winners)+1] = uint64(11 + i)
			}
		}
		require.Len(t, winners, 1)
		require.Equal(t, winners, restorableIndexes(t, p))
	})
}

// TestWriterIsStoppedAtEveryRequest stops a run at each of its requests to a bucket. A killed writer gets no further request
// through, and so leaves its lease behind. An interrupted writer releases it.
func TestWriterIsStoppedAtEveryRequest(t *testing.T) {
	for _, how := range []string{"killed", "interrupted"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for step, ended := 1, true; ended; step++ {
					ended = endWriterAt(t, step, how == "killed")
					require.True(t, ended || step > 10, "a run has more requests than %d", step)
				}
			})
		})
	}
}

// endWriterAt returns false if the run has fewer requests than step.
func endWriterAt(t *testing.T, step int, killed bool) bool {
	b := fakes3.New("b")
	p := inBucket(b, nil)
	create(t, p, 11, 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	requests := 0
	_, err := Create(ctx, fakeCluster{index: 12}, inBucket(b, func(*http.Request) error {
		requests++
		if requests == step || killed && requests > step {
			cancel()
			return context.Canceled
		}
		return nil
	}), Options{})
	left := restorableIndexes(t, p)
	if err == nil {
		require.Equal(t, map[int]uint64{2: 12}, left, "step %d", step)
	} else {
		require.ErrorIs(t, err, context.Canceled, "step %d", step)
		require.True(t, left[1] == 11 || left[2] == 12, "step %d left %v", step, left)
	}
	if !killed {
		require.Empty(t, objectNames(t, p, leaseFolder), "step %d", step)
	}

	began := time.Now()
	next := create(t, p, 13, 1)
	require.Less(t, time.Since(began), leaseExpiry+leaseRenewal)
	require.Equal(t, map[int]uint64{next.Generation: 13}, restorableIndexes(t, p))
	require.Len(t, b.Names(), 3, "step %d: only two manifests and the snapshot remain", step)
	return requests >= step
}

// TestWriterThatLostItsLeaseWritesNothing: the first writer cannot reach the bucket for a while, and a second one takes over.
func TestWriterThatLostItsLeaseWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := fakes3.New("b")
		p := inBucket(b, nil)
		cutOff, reconnected, first := make(chan struct{}), make(chan struct{}), make(chan error)
		isClosed := func(c chan struct{}) bool {
			select {
			case <-c:
				return true
			default:
				return false
			}
		}
		unreliable := inBucket(b, func(*http.Request) error {
			if isClosed(cutOff) && !isClosed(reconnected) {
				return errors.New("no route to host")
			}
			return nil
		})
		go func() {
			_, err := Create(t.Context(), fakeCluster{index: 11, during: func() { close(cutOff); <-reconnected }}, unreliable, Options{})
			first <- err
		}()
		<-cutOff
		create(t, p, 12, 1)
		before := b.Names()
		close(reconnected)
		require.ErrorIs(t, <-first, errLeaseLost)
		require.Equal(t, before, b.Names())
		require.Equal(t, map[int]uint64{1: 12}, restorableIndexes(t, p))
	})
}

func TestDeletedLeaseStopsTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := inBucket(fakes3.New("b"), nil)
		create(t, p, 11, 1)
		deleteLease := func() { require.NoError(t, p.Remove(t.Context(), objectNames(t, p, leaseFolder)[0])) }
		_, err := Create(t.Context(), fakeCluster{index: 12, during: deleteLease}, p, Options{})
		require.ErrorIs(t, err, errLeaseLost)
		require.Equal(t, map[int]uint64{1: 11}, restorableIndexes(t, p))
	})
}

// TestObjectDeletedDuringARun: a run of release 0.2.0 takes no lock, and deletes objects that it does not know.
func TestObjectDeletedDuringARun(t *testing.T) {
	p := Dir(t.TempDir())
	_, err := Create(t.Context(), fakeCluster{index: 11}, p, Options{Progress: func(text string) {
		require.Contains(t, text, "set 0 is copied")
		require.NoError(t, p.Remove(t.Context(), objectNames(t, p, "set-")[0]))
	}})
	require.ErrorContains(t, err, "another program has deleted set-000/image-11")
	_, err = Read(t.Context(), p, Newest)
	require.ErrorContains(t, err, "is not complete")
}

func TestGenerationDeletedWhileItIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := fakes3.New("b")
		index := uint64(11)
		create(t, inBucket(b, nil), index, 1)
		reader := inBucket(b, func(r *http.Request) error {
			if strings.Contains(r.URL.Path, "/set-000/") {
				index++
				create(t, inBucket(b, nil), index, 1)
			}
			return nil
		})
		_, err := Verify(t.Context(), reader, Newest)
		require.ErrorContains(t, err, "has deleted generation 1 while it was read")
		_, err = Restore(t.Context(), reader, Target{FS: newDisk().Mount(), Dir: "data", Node: 1})
		require.ErrorContains(t, err, "has deleted generation 2 while it was read")
	})
}

func TestDirectories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		foreign := Dir(t.TempDir())
		require.NoError(t, foreign.Put(t.Context(), "letter.txt", nil))
		_, err := Create(t.Context(), fakeCluster{index: 11}, foreign, Options{})
		require.ErrorContains(t, err, "not part of a backup, such as letter.txt")
		require.Equal(t, []string{"letter.txt"}, objectNames(t, foreign, ""))

		killed := Dir(t.TempDir()) // during the first write of the first run
		require.NoError(t, killed.Put(t.Context(), lockName, nil))
		require.NoError(t, os.WriteFile(killed.path(unfinishedName+vfs.TempSuffix), []byte("{"), 0o600))
		create(t, killed, 11, 0)

		link := filepath.Join(t.TempDir(), "link")
		require.NoError(t, os.Symlink(string(killed), link))
		create(t, Dir(link), 12, 0)
		require.Equal(t, map[int]uint64{1: 11, 2: 12}, restorableIndexes(t, Dir(link)))

		create(t, Dir(filepath.Join(t.TempDir(), "new", "below")+"/"), 11, 0)
	})
}

// TestRestoreCrashesAtEveryWrite: after a power cut the directory is marked as incomplete, which a node refuses, or has no part of the backup.
func TestRestoreCrashesAtEveryWrite(t *testing.T) {
	p := Dir(t.TempDir())
	_, err := Create(t.Context(), fakeCluster{index: 11}, p, Options{})
	require.NoError(t, err)
	var crashed []*vfs.Disk
	for step := uint64(1); ; step++ {
		disk := newDisk()
		disk.OnOp(func(op vfs.Op) error {
			if op.N >= step {
				return vfs.ErrCrashed
			}
			return nil
		})
		if _, err := Restore(t.Context(), p, Target{FS: disk.Mount(), Dir: "data", Node: 1}); err == nil {
			break
		}
		disk.OnOp(nil)
		disk.Crash(vfs.LoseAll)
		crashed = append(crashed, disk)
	}
	marked := 0
	for i, disk := range crashed {
		step := fmt.Sprint("step ", i+1)
		id, _ := datadir.Read(disk.Mount(), "data")
		if id.Restoring() {
			marked++
		} else {
			require.False(t, id.Member(), step)
		}
		_, err := Restore(t.Context(), p, Target{FS: disk.Mount(), Dir: "data", Node: 1})
		require.NoError(t, err, step)
	}
	require.Greater(t, marked, 10)
}

func TestVerifyRefusesANewerLevel(t *testing.T) {
	p := Dir(t.TempDir())
	r, err := Create(t.Context(), fakeCluster{index: 11}, p, Options{})
	require.NoError(t, err)
	r.Level = api.NewestLevel + 1
	require.NoError(t, r.write(t.Context(), p, manifestName))
	v, err := Verify(t.Context(), p, Newest)
	require.NoError(t, err)
	require.ErrorContains(t, v.Err(), "use a newer cmq")
}
