package backup

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve/copylist"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

// runList is a store.Live.
type runList []store.Run

func (l runList) Weigh(f func(lo, hi, bytes uint64)) error {
	for _, r := range l {
		f(r.Index, r.Index+1, uint64(r.Bytes))
	}
	return nil
}

func (l runList) Each(lo, hi uint64, f func(store.Run) error) (err error) {
	for _, r := range l {
		if lo <= r.Index && r.Index < hi && err == nil {
			err = f(r)
		}
	}
	return err
}

const futureMessages, futureBytes = 80, 64 << 10 // together above minReusableBytes

// futureCluster has a feature level and snapshots that this program does not know. Each of the first entries of set 1
// has one message.
type futureCluster struct {
	lost    uint64 // the entry whose message the leader cannot supply
	unsure  bool   // because a replica does not answer
	deleted bool   // because it was deleted after the leader's snapshot
	erased  uint64 // the entry whose message was deleted before the leader's snapshot
	rate    int    // between the node and the leader, in bytes per second; 0: unlimited
	largest *int   // receives the size of the largest response with messages; may be nil
}

func (futureCluster) Cluster(context.Context) (*Cluster, error) {
	return &Cluster{Name: "test", ID: 1, Stamp: 1, Level: api.NewestLevel + 1, Sets: []api.SetID{0, 1}}, nil
}

func (c futureCluster) Ask(ctx context.Context, id api.SetID, question *api.AskReplica) ([]byte, error) {
	m, err := transport.Decode(question.Message)
	if err != nil {
		return nil, err
	}
	a, err := c.respond(id, m.Request)
	if err != nil {
		return nil, err
	}
	a.Data = a.Data[:min(len(a.Data), m.Request.Limit())]
	raw := transport.Encode(&set.Message{Response: a})
	if c.largest != nil && a.Kind == fetch.Messages {
		*c.largest = max(*c.largest, len(raw))
	}
	if c.rate == 0 {
		return raw, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, 10*time.Second, ErrBusy) // as in the admin server
	defer cancel()
	return raw, systemRuntime{}.Sleep(ctx, time.Duration(len(raw))*time.Second/time.Duration(c.rate))
}

func (c futureCluster) respond(id api.SetID, q *fetch.Request) (a *fetch.Response, err error) {
	const snapshotIndex, snapshotBytes, logEnd = 100, 500_000, 101
	a = &fetch.Response{ID: q.ID, Kind: q.Kind, Verdict: fetch.Found, Term: 1, Commit: logEnd}
	switch q.Kind {
	case fetch.Manifest:
		a.Index, a.Size, a.Sum = max(snapshotIndex, q.Lo), snapshotBytes, codec.Checksum(make([]byte, snapshotBytes))
	case fetch.Snapshot:
		a.Data = make([]byte, snapshotBytes-q.Offset)
	case fetch.Entries:
		a.Entries = fetch.ToRaft([]segment.Entry{{Index: logEnd, Term: 1, Data: []byte("of a later release")}})
	case fetch.File:
		var live runList
		for index := uint64(1); index <= futureMessages && id == 1; index++ {
			if index != c.erased && (index != c.lost || !c.deleted || q.Index == snapshotIndex) {
				live = append(live, store.Run{Index: index, N: 1, Bytes: futureBytes})
			}
		}
		a.Data, err = copylist.Encode(live, q.Name)
		a.Size, a.Data = uint64(len(a.Data)), a.Data[q.Offset:min(int(q.Offset)+100, len(a.Data))]
	case fetch.Messages:
		a.Checked = uint32(len(q.Refs))
		for _, ref := range q.Refs {
			if ref.Index != c.lost {
				a.Messages = append(a.Messages, store.Message{Ref: ref, Body: make([]byte, futureBytes)})
			} else if c.unsure {
				return &fetch.Response{ID: q.ID, Kind: q.Kind, Verdict: fetch.Retry}, nil
			}
		}
	}
	return a, err
}

// backUp adds a generation, and returns it with its number of messages.
func (c futureCluster) backUp(t *testing.T, p Destination) (*Result, int) {
	t.Helper()
	r, err := Create(t.Context(), c, p, Options{Keep: 1})
	require.NoError(t, err)
	v, err := Verify(t.Context(), p, Newest)
	require.NoError(t, err)
	require.Empty(t, v.Damage)
	require.Equal(t, r.Missing, v.Missing)
	return r, v.Messages
}

func TestClusterOfALaterReleaseIsBackedUp(t *testing.T) {
	for name, c := range map[string]futureCluster{"fast link": {}, "slow link to the leader": {rate: 16_000}} {
		synctest.Test(t, func(t *testing.T) {
			r, messages := c.backUp(t, Dir(t.TempDir()))
			require.NoError(t, r.Incomplete(), name)
			require.Equal(t, futureMessages, messages, name)
		})
	}
}

// The replies to clients wait behind a response. The last messages of a batch make a short response, which is fast on
// any link, and so must not enlarge the next one.
func TestResponsesWithMessagesFitTheLink(t *testing.T) {
	largestAt := func(rate int) (largest int) {
		synctest.Test(t, func(t *testing.T) {
			_, messages := futureCluster{rate: rate, largest: &largest}.backUp(t, Dir(t.TempDir()))
			require.Equal(t, futureMessages, messages)
		})
		return largest
	}
	for rate := 100_000; rate <= 500_000; rate += 50_000 {
		require.Less(t, largestAt(rate), 2*rate, "bytes in one response, at %d bytes per second", rate)
	}
	require.GreaterOrEqual(t, largestAt(10_000_000), fetch.PartBytes)
}

func TestLostMessageIsReportedUntilItIsAdded(t *testing.T) {
	p := Dir(t.TempDir())
	for range 2 { // the second run reuses the range
		r, _ := futureCluster{lost: 7}.backUp(t, p)
		require.ErrorContains(t, r.Incomplete(), "lacks 1 messages")
	}
	for _, c := range []futureCluster{{}, {lost: 8}} {
		r, messages := c.backUp(t, p)
		require.NoError(t, r.Incomplete())
		require.Equal(t, futureMessages, messages)
		require.Less(t, r.Copied, int64(minReusableBytes))
	}
}

func TestMessageThatWasDeletedMeanwhileIsNotLost(t *testing.T) {
	r, _ := futureCluster{lost: 7, deleted: true}.backUp(t, Dir(t.TempDir()))
	require.NoError(t, r.Incomplete())
}

func TestBackupFailsWhileAReplicaThatMayHaveAMessageIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := Create(t.Context(), futureCluster{lost: 1, unsure: true}, Dir(t.TempDir()), Options{})
		require.ErrorContains(t, err, "a replica that may have them does not answer")
	})
}

func TestLastCompleteGenerationOutlivesIncompleteOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := Dir(t.TempDir())
		create(t, p, 11, 1)
		futureCluster{lost: 7}.backUp(t, p)
		futureCluster{lost: 7}.backUp(t, p)
		require.Equal(t, []string{generationName(1), generationName(3)}, objectNames(t, p, "generations/"))
		create(t, p, 12, 1)
		require.Equal(t, map[int]uint64{4: 12}, restorableIndexes(t, p))
	})
}

// oldCluster runs below the floor.
type oldCluster struct{ futureCluster }

func (c oldCluster) Cluster(ctx context.Context) (*Cluster, error) {
	cluster, err := c.futureCluster.Cluster(ctx)
	cluster.Level = api.FloorLevel - 1
	return cluster, err
}

func TestClusterBelowTheFloorIsRefusedBeforeAnythingIsWritten(t *testing.T) {
	p := Dir(t.TempDir())
	_, err := Create(t.Context(), oldCluster{}, p, Options{})
	require.ErrorContains(t, err, "use the cmq program that the nodes run")
	require.Empty(t, objectNames(t, p, ""))
}

func TestRealSnapshotIsUsedInPlaceOfAStandIn(t *testing.T) {
	real := Refs{msgindex.File{Name: "refs-4294967294-snapshot-9.chunk"}, Blob{{Name: "real"}}}
	index := Refs{msgindex.File{Name: "refs-0000000007-0a0b0c0d.chunk"}, Blob{{Name: "index"}}}
	snapshot, refs := (&Set{Snapshot: Blob{{Name: "stand-in"}}, Refs: []Refs{index, real}}).realSnapshot()
	require.Equal(t, real.Blob, snapshot)
	require.Equal(t, []Refs{index}, refs)
}

// erasingCluster has an erasure deadline.
type erasingCluster struct{ futureCluster }

func (c erasingCluster) Cluster(ctx context.Context) (*Cluster, error) {
	cluster, err := c.futureCluster.Cluster(ctx)
	cluster.Protections = []string{erasureSetting}
	return cluster, err
}

func TestRangeWithAnErasedMessageIsNotReused(t *testing.T) {
	p, withoutOne := Dir(t.TempDir()), futureCluster{erased: 7}
	futureCluster{}.backUp(t, p)
	_, messages := withoutOne.backUp(t, p)
	require.Equal(t, futureMessages, messages, "without a deadline, the range is reused")
	for _, reuses := range []bool{false, true} {
		r, err := Create(t.Context(), erasingCluster{withoutOne}, p, Options{Keep: 1})
		require.NoError(t, err)
		require.Equal(t, reuses, r.Copied < minReusableBytes)
		v, err := Verify(t.Context(), p, Newest)
		require.NoError(t, err)
		require.Equal(t, futureMessages-1, v.Messages)
	}
}
