package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/iam/vault"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/encryption"
)

// Rehearsal has the parameters of Rehearse.
type Rehearsal struct {
	Generation  int          // Newest if zero
	Temp        string       // directory with space for the restored data; empty: the system's default
	Secret      *secret.Ring // the cluster secret; may be nil
	StorageKeys *secret.Ring // the keys that the restored node would get; may be nil
	Progress    func(text string)
}

// Rehearsed is the result of Rehearse.
type Rehearsed struct {
	Secrets       int       `json:"secrets"`  // the stored secrets that the cluster secret has decrypted
	Messages      int       `json:"messages"` // also those in the rewind windows of topics
	Queues        []Backlog `json:"queues"`
	Subscriptions []Backlog `json:"subscriptions"`
}

// Backlog is a queue or subscription whose messages were read.
type Backlog struct {
	Account  string `json:"account"`
	Name     string `json:"name"` // TOPIC/NAME for a subscription
	Messages int    `json:"messages"`
}

// Rehearse restores a generation into a temporary directory, opens the restored files, decrypts the stored secrets and
// reads all messages. It runs only the state machines, which have no network, so it cannot deliver anything.
func Rehearse(ctx context.Context, from Destination, o Rehearsal) (*Rehearsed, error) {
	m, err := Read(ctx, from, o.Generation)
	if err != nil {
		return nil, err
	}
	if o.Secret == nil && slices.Contains(m.Protections, secretSetting) {
		return nil, errors.New("a restore needs the cluster secret from the time of the backup: give your copy with --secret-file")
	}
	fsys, dir, remove, err := tempDir(o.Temp).scratchOnDisk()
	if err != nil {
		return nil, fmt.Errorf("the rehearsal needs about %d MiB: %w; name a writable directory with --temp-dir", m.Size()>>20+1, err)
	}
	defer remove()
	if o.StorageKeys != nil { // the restore encrypts the files, and one encrypting file system cannot be on top of another
		fsys = vfs.OS()
	}
	to := Target{FS: fsys, Dir: dir, Node: 1, Generation: m.Generation, StorageKeys: o.StorageKeys, Progress: o.Progress}
	to.Plaintext = o.StorageKeys == nil // fsys encrypts with a key of its own
	restored, err := Restore(ctx, from, to)
	if err != nil {
		return nil, fmt.Errorf("the restore into a temporary directory (--temp-dir) failed: %w", err)
	}
	if restored.Missing > 0 {
		return nil, fmt.Errorf("the restored queues lack %d messages; create a new backup, or try another generation", restored.Missing)
	}
	to.FS, err = encryption.Unlock(fsys, o.StorageKeys, dir)
	if err != nil {
		return nil, err
	}
	return (&restoredNode{to: to, manifest: m}).check(ctx, o.Secret)
}

// restoredNode reads the data directory that Restore has written, one set at a time.
type restoredNode struct {
	to       Target
	manifest *Manifest
	table    *meta.Table
	counts   map[shardOnSet]shardCount
}

type shardOnSet struct {
	set   api.SetID
	shard api.ShardID
}

// shardCount is the result of reading a shard. During a relocation, one of two sets is expected to refuse the read.
type shardCount struct {
	messages int
	err      error
}

func (n *restoredNode) check(ctx context.Context, ring *secret.Ring) (*Rehearsed, error) {
	err := n.withSet(n.manifest.set(api.ControllerSet), func(r *setRestore) error {
		_, _, err := set.ReplayLog(r.store, r.machine)
		n.table = r.metadataCache.Table()
		return err
	})
	if err != nil {
		return nil, err
	}
	secrets := vault.New(vault.Config{Secret: ring})
	decrypted, failed := secrets.DecryptAll(n.table)
	if failed > 0 {
		return nil, fmt.Errorf("%d of %d stored secrets, such as access keys, cannot be decrypted (missing keys: %s): "+
			"--secret-file must have the cluster secret from the time of the backup as one of its lines",
			failed, decrypted+failed, strings.Join(secrets.MissingKeys(n.table), ", "))
	}
	queues, subscriptions, histories := n.backlogs()
	if err := n.readShards(ctx, slices.Concat(queues, subscriptions, histories)); err != nil {
		return nil, err
	}
	result := &Rehearsed{Secrets: decrypted}
	result.Queues, err = n.sum(queues)
	if err != nil {
		return nil, err
	}
	result.Subscriptions, err = n.sum(subscriptions)
	if err != nil {
		return nil, err
	}
	kept, err := n.sum(histories)
	if err != nil {
		return nil, err
	}
	for _, b := range slices.Concat(result.Queues, result.Subscriptions, kept) {
		result.Messages += b.Messages
	}
	return result, nil
}

func (n *restoredNode) withSet(s *Set, f func(*setRestore) error) (err error) {
	r, opt := newSetRestore(nil, n.to, n.manifest, s)
	r.store, err = store.Open(n.to.FS, datadir.SetDir(n.to.Dir, s.ID), opt)
	if err == nil {
		err = f(r)
		err = errors.Join(err, r.store.Close())
	}
	if err != nil {
		return fmt.Errorf("the restored replica set %d cannot be read: %w", s.ID, err)
	}
	return nil
}

// placedQueue is a queue, or a subscription or a topic's history in the form of one.
type placedQueue struct {
	*api.Queue
	relocation *api.Relocation // nil if there is none
}

func (n *restoredNode) backlogs() (queues, subscriptions, histories []placedQueue) {
	for _, q := range n.table.AllQueues() {
		queues = append(queues, placedQueue{q, n.table.Relocation(q.ID)})
	}
	for _, t := range n.table.AllTopics() {
		for _, s := range n.table.Subscriptions(t.ID) {
			subscriptions = append(subscriptions, n.inTopic(t, s.ID.Shard(), t.Name+"/"+s.Name))
		}
		if t.HasHistoryShard() {
			histories = append(histories, n.inTopic(t, t.ID.HistoryShard(), "the rewind window of topic "+t.Name))
		}
	}
	return queues, subscriptions, histories
}

// inTopic describes a shard of a topic as a queue.
func (n *restoredNode) inTopic(t *api.Topic, shard api.ShardID, name string) placedQueue {
	on := func(id api.SetID) []api.Shard { return []api.Shard{{ID: shard, Set: id}} }
	q := placedQueue{Queue: &api.Queue{Owner: t.Owner, Name: name, Shards: on(t.Set)}}
	if r := n.table.Relocation(api.QueueID(t.ID)); r != nil {
		q.relocation = &api.Relocation{Method: api.Copying, From: on(r.From[0].Set), To: on(r.To[0].Set)}
	}
	return q
}

// shardsOn returns the shards that a set may have, in the form that setRestore.serve takes.
func shardsOn(id api.SetID, queues []placedQueue) map[api.ShardID]bool {
	shards := map[api.ShardID]bool{}
	add := func(list []api.Shard, handedOver bool) {
		for _, s := range list {
			if s.Set == id {
				shards[s.ID] = handedOver
			}
		}
	}
	for _, q := range queues {
		add(q.Shards, false)
		if r := q.relocation; r != nil {
			add(r.To, false)
			add(r.From, r.Method == api.Copying)
		}
	}
	return shards
}

// readShards reads every message of the queues, and fills counts.
func (n *restoredNode) readShards(ctx context.Context, queues []placedQueue) error {
	n.counts = map[shardOnSet]shardCount{}
	for _, s := range n.manifest.Sets[1:] { // the first is set 0
		if err := n.withSet(&s, func(r *setRestore) error { return n.readSet(ctx, r, shardsOn(s.ID, queues)) }); err != nil {
			return err
		}
	}
	return nil
}

func (n *restoredNode) readSet(ctx context.Context, r *setRestore, shards map[api.ShardID]bool) error {
	lost := store.RefSet{}
	service, stop, err := r.serve(shards, lost)
	if err != nil {
		return err
	}
	defer stop()
	for shard := range shards {
		messages := 0
		err := peekAll(ctx, service, shard, func(*api.Message, api.State) error {
			messages++
			return nil
		})
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		n.counts[shardOnSet{r.set.ID, shard}] = shardCount{messages, err}
	}
	if len(lost) > 0 {
		return errors.New("some of its messages are missing or damaged")
	}
	return nil
}

// sum adds up the shards of each queue.
func (n *restoredNode) sum(queues []placedQueue) ([]Backlog, error) {
	list := []Backlog{}
	for _, q := range queues {
		b := Backlog{Account: n.table.AccountName(q.Owner), Name: q.Name}
		err := eachShard(q.Queue, q.relocation, func(s api.Shard, _ bool) error {
			count, read := n.counts[shardOnSet{s.Set, s.ID}]
			switch {
			case !read:
				return fmt.Errorf("the backup does not contain replica set %d", s.Set)
			case q.relocation == nil && errors.Is(count.err, api.ErrQueueNotExist):
				return nil // the shard was created during the backup, and the restored cluster creates it again
			}
			b.Messages += count.messages
			return count.err
		})
		if err != nil {
			return nil, fmt.Errorf("%s of account %s cannot be read after a restore: %w", b.Name, b.Account, err)
		}
		list = append(list, b)
	}
	return list, nil
}
