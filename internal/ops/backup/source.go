package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve/copylist"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// Cluster is a running cluster's description of itself.
type Cluster struct {
	Name  string           `json:"name"`
	ID    datadir.Number   `json:"id"`
	Stamp datadir.Number   `json:"stamp"`
	Level api.ClusterLevel `json:"level"`
	Sets  []api.SetID      `json:"sets"` // ascending
	// FirstBlock and IndexOffset are those of the answering node's datadir.Identity.
	FirstBlock  api.IndexBlock `json:"firstBlock"`
	IndexOffset uint64         `json:"indexOffset,omitzero"`
	// Protections names the security settings that the answering node has in its configuration, which is not part of a backup.
	Protections []string `json:"protections"`
	// Encrypted is set if some node encrypts its files.
	Encrypted bool `json:"encrypted"`
	// StorageKeys has the fingerprints of the keys that encrypt the files of the nodes, as far as those are known.
	StorageKeys []string `json:"-"`
}

// Source is a running cluster.
type Source interface {
	// Cluster describes the cluster. After ErrBusy, a retry may succeed.
	Cluster(ctx context.Context) (*Cluster, error)
	// Ask sends a request to the leader of a set and returns the response, encoded like a message between replicas. ErrNotKept means
	// that the leader no longer has the data that is being copied. After ErrBusy, a retry may succeed.
	Ask(ctx context.Context, id api.SetID, question *api.AskReplica) ([]byte, error)
}

// ErrNotKept means that a set's leader no longer has the snapshot or the entries that the backup is copying.
var ErrNotKept = set.ErrNotPinned

// ErrBusy means that a set has no leader at the moment, or that the leader cannot be reached.
var ErrBusy = errors.New("the replica set has no reachable leader at the moment")

const (
	// responseTimeout is how long a request to a set is retried. It is longer than a leader election, and longer than a leader needs
	// to fetch damaged data from another replica.
	responseTimeout = time.Minute
	// retryBackoff is the pause before a request is repeated.
	retryBackoff = 50 * time.Millisecond
	// pinRenewalInterval is how often the pins of the snapshots are renewed: several times within serve.PinExpiry.
	pinRenewalInterval = 5 * time.Second

	// Replies to clients wait behind a response on the link from the leader, so over a slow link the responses must be
	// small. Their size is halved after a request that took slowRequest, and doubled after a response of at least half
	// that size has arrived within fastRequest. Both times are in addition to the fastest request, because latency is no
	// reason for small responses.
	slowRequest     = time.Second
	fastRequest     = 400 * time.Millisecond
	initialHalvings = 3 // 128 KiB
	maxHalvings     = 6 // 16 KiB
)

// request is a request to the leader of a set.
type request struct {
	fetch.Request
	hold  time.Duration // see api.AskReplica.HoldTransfers
	sizes []int         // for each of Refs, the expected bytes in the response
}

// limitTo asks for a response of about that many bytes. It also drops the references beyond that size, because a leader
// does not limit the messages that it fetches from other replicas.
func (q *request) limitTo(bytes int) {
	q.SetLimit(bytes)
	n := 0
	for ; n < len(q.Refs) && bytes > 0; n++ {
		bytes -= q.sizes[n]
	}
	q.Refs = q.Refs[:n]
}

// replicaClient sends requests to the leaders of sets, with retries and a rate limit.
type replicaClient struct {
	Runtime
	source        Source
	requesterID   uint64        // identifies this backup to the leaders, which pin a snapshot per requester
	rate          int64         // bytes per second; 0: unlimited
	lastRequestID uint64        // ids are unique, because a repeated request would be rejected as a replay
	halvings      int           // how often the size of responses is halved; guarded by mu
	fastest       time.Duration // of the successful requests; guarded by mu
	mu            sync.Mutex
	pinned        map[api.SetID]uint64 // index of the snapshot that each set has pinned for requesterID
	unavailable   []api.SetID          // the sets that have not answered for responseTimeout; guarded by mu
}

func newReplicaClient(source Source, rate int64, runtime Runtime) *replicaClient {
	// The high bit keeps the id distinct from node ids, and the random bits keep it distinct from those of concurrent backups.
	return &replicaClient{
		Runtime: runtime, source: source, rate: rate, requesterID: 1<<63 | rand.Uint64(), pinned: map[api.SetID]uint64{},
		halvings: initialHalvings, fastest: responseTimeout,
	}
}

// cluster returns the cluster's description. It retries while the cluster is busy, for up to responseTimeout.
func (a *replicaClient) cluster(ctx context.Context) (*Cluster, error) {
	for began := a.Now(); ; {
		c, err := a.source.Cluster(ctx)
		if !errors.Is(err, ErrBusy) {
			return c, err
		}
		if a.Now().Sub(began) > responseTimeout {
			return nil, fmt.Errorf("the cluster has not answered for %v: %w", responseTimeout, err)
		}
		if err := a.Sleep(ctx, retryBackoff); err != nil {
			return nil, err
		}
	}
}

// ask sends a request to a set and returns the response, both decoded and as received. It retries for up to responseTimeout while
// the set is busy or cannot provide the data.
func (a *replicaClient) ask(ctx context.Context, id api.SetID, q request) (*fetch.Response, []byte, error) {
	busy := errors.New("the set's leader does not have the data that the backup requested")
	if q.Kind == fetch.Messages {
		busy = errors.New("the set's leader cannot read some messages, and a replica that may have them does not answer; start that replica's node, or run the backup again")
	}
	var failingSince time.Time // the end of the first attempt, which may have made progress for a long time
	for {
		answer, raw, err := a.askOnce(ctx, id, q)
		switch {
		case ctx.Err() != nil:
			return nil, nil, context.Cause(ctx)
		case errors.Is(err, ErrBusy):
			busy = err
		case err != nil || answer.Verdict == fetch.Found:
			return answer, raw, err
		case answer.Verdict == fetch.Absent && q.Kind == fetch.Messages: // see errMessagesAbsent
			return answer, nil, nil
		case answer.Verdict == fetch.Absent && q.Kind == fetch.Entries: // the log was truncated before the pin took effect
			return nil, nil, fmt.Errorf("the leader of replica set %d no longer has log entry %d: %w", id, q.Lo, set.ErrNotPinned)
		}
		if failingSince.IsZero() {
			failingSince = a.Now()
		}
		if a.Now().Sub(failingSince) > responseTimeout {
			a.mu.Lock()
			a.unavailable = append(a.unavailable, id)
			delete(a.pinned, id)
			a.mu.Unlock()
			return nil, nil, fmt.Errorf("replica set %d has not sent its data to the backup for %v: %w", id, responseTimeout, busy)
		}
		if err := a.Sleep(ctx, retryBackoff); err != nil {
			return nil, nil, err
		}
	}
}

func (a *replicaClient) askOnce(ctx context.Context, id api.SetID, q request) (*fetch.Response, []byte, error) {
	a.mu.Lock()
	a.lastRequestID++
	q.ID = a.lastRequestID
	if a.halvings > 0 {
		q.limitTo(fetch.PartBytes >> a.halvings)
	}
	a.mu.Unlock()
	began := a.Now()
	question := &api.AskReplica{
		RequesterID: a.requesterID, Message: transport.Encode(&set.Message{Request: &q.Request}), HoldTransfers: q.hold,
	}
	raw, err := a.source.Ask(ctx, id, question)
	a.adaptSize(&q.Request, len(raw), a.Now().Sub(began), err)
	if err != nil {
		return nil, nil, err
	}
	m, err := transport.Decode(raw)
	if err != nil || m.Response == nil || m.Response.Kind != q.Kind {
		return nil, nil, fmt.Errorf("replica set %d sent a response that this program cannot parse: use the same cmq version as the cluster", id)
	}
	if a.rate > 0 {
		if err := a.Sleep(ctx, time.Duration(float64(len(raw))/float64(a.rate)*float64(time.Second))-a.Now().Sub(began)); err != nil {
			return nil, nil, err
		}
	}
	return m.Response, raw, nil
}

// adaptSize chooses the size of the next responses, given the duration and the result of a request.
func (a *replicaClient) adaptSize(q *fetch.Request, size int, took time.Duration, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil {
		a.fastest = min(a.fastest, took)
		took -= a.fastest
	}
	limited := size >= q.Limit()/2 // a shorter response does not show that the link can carry a larger one
	switch {
	case q.Kind == fetch.Status:
	case took >= slowRequest:
		a.halvings = min(a.halvings+1, maxHalvings)
	case took < fastRequest && err == nil && limited:
		a.halvings = max(a.halvings-1, 0)
	}
}

// renewPins periodically tells all sets that their pinned snapshots are still needed, until ctx ends.
func (a *replicaClient) renewPins(ctx context.Context) {
	for a.Sleep(ctx, pinRenewalInterval) == nil {
		a.mu.Lock()
		pinned := maps.Clone(a.pinned)
		a.mu.Unlock()
		for id, index := range pinned {
			q := fetch.Request{Kind: fetch.Status, Index: index}
			_, _, _ = a.askOnce(ctx, id, request{Request: q}) // a failure shows up when the set is copied
		}
	}
}

// pinSnapshot asks a set to keep its newest snapshot, with its reference files and messages, and returns the snapshot's description.
// The snapshot has at least the index minIndex.
func (a *replicaClient) pinSnapshot(ctx context.Context, id api.SetID, minIndex uint64) (*fetch.Response, error) {
	q := fetch.Request{Kind: fetch.Manifest, Lo: minIndex, Name: copylist.Wanted}
	snapshot, _, err := a.ask(ctx, id, request{Request: q})
	if err == nil {
		a.mu.Lock()
		a.pinned[id] = snapshot.Index
		a.mu.Unlock()
	}
	return snapshot, err
}

// unpin lets the pin of a set expire, so that the set frees its deleted messages while the other sets are copied.
func (a *replicaClient) unpin(id api.SetID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.pinned, id)
}

// list downloads a list of package copylist for the pinned snapshot of a set.
func (a *replicaClient) list(ctx context.Context, s *Set, name string) (list []byte, err error) {
	for {
		q := fetch.Request{Kind: fetch.File, Index: s.Index, Name: name, Offset: uint64(len(list))}
		part, _, err := a.ask(ctx, s.ID, request{Request: q})
		if err != nil {
			return nil, err
		}
		list = append(list, part.Data...)
		if uint64(len(list)) == part.Size {
			return list, nil
		}
		if len(part.Data) == 0 || uint64(len(list)) > part.Size {
			return nil, fmt.Errorf("%s of replica set %d does not have the size that the leader reported", name, s.ID)
		}
	}
}

// logEnd returns the index of the set's last entry, at this moment or a later one, and the leader's term. For hold, see
// api.AskReplica.HoldTransfers.
func (a *replicaClient) logEnd(ctx context.Context, id api.SetID, hold time.Duration) (index, term uint64, err error) {
	end, _, err := a.ask(ctx, id, request{Kind: fetch.LogEnd, hold: hold})
	if err != nil {
		return 0, 0, err
	}
	return end.Commit, end.Term, nil
}

// appendResponse appends an encoded response to an object's content, prefixed with its length.
func appendResponse(to, raw []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(to, uint32(len(raw))), raw...)
}

// errBadResponses reports an object whose checksum is correct but whose content is not a list of responses.
var errBadResponses = errors.New("its content cannot be parsed: a newer cmq wrote it, or it was written incorrectly")

// eachResponse reads and checks the objects of a log or a message range, and calls f for each response in them.
func eachResponse(ctx context.Context, from Destination, b Blob, f func(*fetch.Response) error) error {
	for _, o := range b {
		data, err := get(ctx, from, o)
		if err != nil {
			return err
		}
		for len(data) > 0 {
			if len(data) < 4 || uint64(len(data)-4) < uint64(binary.LittleEndian.Uint32(data)) {
				return &DamageError{o.Name, io.ErrUnexpectedEOF.Error()}
			}
			n := 4 + int(binary.LittleEndian.Uint32(data))
			m, err := transport.Decode(data[4:n])
			if err != nil || m.Response == nil {
				return &DamageError{o.Name, errors.Join(errBadResponses, err).Error()}
			}
			if err := f(m.Response); err != nil {
				return fmt.Errorf("%s: %w", o.Name, err)
			}
			data = data[n:]
		}
	}
	return nil
}
