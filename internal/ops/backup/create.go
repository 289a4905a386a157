package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
)

// Options configures Create.
type Options struct {
	Rate     int64             // limit for reading from the cluster, in bytes per second; 0: unlimited
	Keep     int               // number of generations to keep; 0: the last run's number at this destination, or DefaultKeep
	Progress func(text string) // receives progress messages and warnings; may be nil
	Runtime  Runtime           // nil: the real clock and goroutines

	Plaintext bool // allows an unencrypted backup of an encrypted cluster
	Partial   bool // allows a generation without the data sets that are unavailable
}

// Result describes the generation that Create has added.
type Result struct {
	*Manifest
	Copied int64 `json:"copied"` // bytes written by this run; the rest was reused from earlier runs
	// Damage lists the objects of earlier generations that could not be reused, and why. Their data was copied from the cluster again.
	Damage []string `json:"damage"`
}

const (
	// objectBytes is the approximate maximum size of an object. Each object is held in memory as a whole.
	objectBytes = 32 << 20
	// maxAttempts limits the attempts in a row that store no reusable messages. It allows for the changes of leaders in
	// a rolling restart.
	maxAttempts = 10
)

// Create adds a generation to a destination, or continues an interrupted generation, and then deletes the generations that are no
// longer kept. It does not copy messages again that are intact at the destination. Whatever the outcome, the earlier generations
// stay unchanged until the new one is complete.
//
// If the cluster has lost messages or sets, the generation has all other data, and Result.Incomplete returns an error.
func Create(ctx context.Context, from Source, to Destination, opt Options) (*Result, error) {
	if opt.Progress == nil {
		opt.Progress = func(string) {}
	}
	if opt.Runtime == nil {
		opt.Runtime = systemRuntime{}
	}
	c := &backupRun{
		replicaClient: newReplicaClient(from, opt.Rate, opt.Runtime), to: to, opt: opt,
		complete: map[Object]bool{}, damage: []string{},
		absent: map[api.SetID]store.RefSet{}, absentAt: map[api.SetID]uint64{},
	}
	// Taking the lock leaves a file behind, so check the cluster's address and the destination first.
	cluster, err := c.admittedCluster(ctx)
	if err != nil {
		return nil, err
	}
	if err := refuseForeignFiles(ctx, to); err != nil {
		return nil, err
	}
	if err := checkNewKey(ctx, to, cluster); err != nil {
		return nil, err
	}
	held, err := lock(ctx, to, opt.Progress)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err := held.release(); err != nil {
			opt.Progress(fmt.Sprintf("the lock on the backup location %s could not be released, so the next backup waits for the lock to expire: %v", to, err))
		}
	}()
	if err := c.copyAll(held.ctx); err != nil {
		return nil, cmp.Or(context.Cause(held.ctx), err)
	}
	if err := c.commit(held); err != nil {
		return nil, err
	}
	return &Result{Manifest: c.m, Copied: c.copied, Damage: c.damage}, nil
}

// refuseForeignFiles refuses a destination that has files but no backup. The operator probably meant another destination, and
// pruning might delete some of the files.
func refuseForeignFiles(ctx context.Context, p Destination) error {
	names, err := p.List(ctx, "")
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == manifestName || name == unfinishedName || generationPattern.MatchString(name) {
			return nil
		}
	}
	for _, name := range names {
		written := strings.TrimSuffix(name, vfs.TempSuffix) // a first run may have been killed during its first writes
		if written != lockName && written != unfinishedName && !leasePattern.MatchString(written) {
			return fmt.Errorf("%s contains files that are not part of a backup, such as %s; choose an empty directory or prefix", p, name)
		}
	}
	return nil
}

// backupRun holds the state of one call of Create.
type backupRun struct {
	*replicaClient
	to  Destination
	opt Options

	// These fields are kept across all attempts.
	copied   int64                      // bytes
	gained   int                        // message ranges that have joined complete, and are large enough to be reused
	complete map[Object]bool            // the last objects of the message ranges that this run has found complete
	damage   []string                   // see Result
	absent   map[api.SetID]store.RefSet // messages that a snapshot refers to and that no replica has
	absentAt map[api.SetID]uint64       // the end of the log after the latest addition to absent

	m              *Manifest // the new generation
	catalog        *catalog  // the earlier generations
	reusable       *Manifest // message ranges that are already stored, also by interrupted runs
	checkpointedAt time.Time // when reusable was last written to unfinished.json
	newlyAbsent    int       // messages that this attempt has added to absent
}

// errMessagesAbsent ends an attempt that could not copy some messages. Only the leader keeps deleted messages for a backup, so a
// message that the leader cannot read may have been deleted on the other replicas after the end of the copied log. The next attempt
// asks for a snapshot that includes that deletion. If that snapshot still needs the message, the cluster has lost it.
var errMessagesAbsent = errors.New("no replica has some of the messages, which were deleted during the backup or are lost on all replicas")

// copyAll stores all objects of the new generation. When a set's leader changes or messages are absent, it starts over and reuses
// the messages that it has already copied.
func (c *backupRun) copyAll(ctx context.Context) error {
	for tries := 0; ; {
		had, leftOut := c.gained, len(c.unavailable)
		err := c.attempt(ctx)
		if len(c.unavailable) > leftOut {
			if !c.opt.Partial || slices.Contains(c.unavailable, api.ControllerSet) {
				return err
			}
			c.opt.Progress(fmt.Sprintf("%v; continuing with the other sets", err))
			continue
		}
		tries++
		if c.gained > had { // snapshots and logs are no progress, because every attempt copies new ones
			tries = 0
		}
		if !errors.Is(err, set.ErrNotPinned) && !errors.Is(err, errMessagesAbsent) {
			return err
		}
		if tries == maxAttempts {
			return fmt.Errorf("the backup has stored nothing new in %d attempts: %w. "+
				"A set's leader drops the snapshot of a backup when its disk has less than storage.hard_free_bytes "+
				"free, or when another node takes over. Check both with: cmq cluster status. "+
				"If a disk is that full, add space, or stop the consumers during the backup", tries, err)
		}
		if err := c.reusable.write(ctx, c.to, unfinishedName); err != nil { // the next attempt reads it
			return err
		}
		c.opt.Progress(fmt.Sprintf("%v; restarting the backup, and reusing the data that is already copied. "+
			"Messages that were deleted since this command started will not be in the backup", err))
	}
}

func (c *backupRun) attempt(ctx context.Context) error {
	cluster, err := c.admittedCluster(ctx)
	if err != nil {
		return err
	}
	c.newlyAbsent = 0
	c.m = &Manifest{
		Format: format, Cluster: cluster.Name, ID: cluster.ID, Stamp: cluster.Stamp, Level: cluster.Level, Began: c.Now().UTC(), Protections: cluster.Protections,
		FirstBlock: cluster.FirstBlock, IndexOffset: cluster.IndexOffset,
		Key: KeyOf(c.to), StorageKeys: cluster.StorageKeys,
	}
	if err := c.loadEarlierBackups(ctx); err != nil {
		return err
	}
	defer c.Background(ctx, c.renewPins)()
	snapshots, err := c.chooseLogEnds(ctx, cluster.Sets)
	if err != nil {
		return err
	}
	for i := range c.m.Sets { // logs first: a leader may truncate its log, while the other data stays pinned
		if err := c.copyLog(ctx, &c.m.Sets[i]); err != nil {
			return err
		}
	}
	for i := range c.m.Sets {
		if err := c.copySet(ctx, &c.m.Sets[i], snapshots[i]); err != nil {
			return err
		}
		c.unpin(c.m.Sets[i].ID)
		c.opt.Progress(fmt.Sprintf("replica set %d is copied (%d of %d)", c.m.Sets[i].ID, i+1, len(c.m.Sets)))
	}
	if c.newlyAbsent > 0 {
		return errMessagesAbsent
	}
	c.m.Ended = c.Now().UTC()
	return nil
}

// commit writes the manifest of the new generation, and deletes the generations that are no longer kept.
func (c *backupRun) commit(held *Lock) error {
	ctx := held.ctx
	c.m.Keep = c.opt.Keep
	if last := c.catalog.last(); c.m.Keep <= 0 && last != nil {
		c.m.Keep = last.Keep
	}
	if c.m.Keep <= 0 {
		c.m.Keep = DefaultKeep
	}
	if err := c.checkAllStored(ctx); err != nil {
		return err
	}
	if err := held.confirm(); err != nil {
		return err
	}
	if err := c.catalog.add(ctx, c.m); err != nil {
		return fmt.Errorf("write the manifest to %s: %w", c.to, err)
	}
	for number, damage := range c.catalog.damaged {
		c.opt.Progress(fmt.Sprintf("deleting backup generation %d, which cannot be restored: %v", number, damage))
	}
	err := held.confirm()
	if err == nil {
		err = c.catalog.prune(ctx, c.m.Keep)
	}
	if err != nil {
		return fmt.Errorf("generation %d is saved, but old data in %s was not deleted: %w", c.m.Generation, c.to, err)
	}
	return nil
}

// checkAllStored checks that no object of the new generation has been deleted since it was written or verified. That can happen
// if another program, or a lifecycle rule of the bucket, ignores the lock.
func (c *backupRun) checkAllStored(ctx context.Context) error {
	names, err := c.to.List(ctx, "")
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, o := range c.m.objects() {
		if _, found := slices.BinarySearch(names, o.Name); !found {
			return fmt.Errorf("another program has deleted %s from %s during this run, so no generation was added: "+
				"run the command again", o.Name, c.to)
		}
	}
	return nil
}

// loadEarlierBackups reads the catalog and collects the message ranges that the last generation and an interrupted run have stored.
// It refuses a destination that holds the backup of another cluster.
func (c *backupRun) loadEarlierBackups(ctx context.Context) (err error) {
	c.catalog, err = readCatalog(ctx, c.to)
	if err != nil {
		return err
	}
	if len(c.catalog.locked) > 0 { // pruning would delete their objects
		return c.catalog.locked[slices.Max(slices.Collect(maps.Keys(c.catalog.locked)))]
	}
	var earlier []*Manifest
	if last := c.catalog.last(); last != nil {
		earlier = slices.DeleteFunc(slices.Clone(c.catalog.generations), func(m *Manifest) bool {
			return m != last && m.Generation < c.catalog.newest // a partial generation has the ranges of only some sets
		})
	} else if c.catalog.highest() > 0 || c.catalog.damagedHead != nil { // the unreadable backup may belong to another cluster
		_, err := c.catalog.find(ctx, Newest)
		return fmt.Errorf("no backup manifest in %s can be read, so choose an empty directory or prefix: %w", c.to, err)
	}
	unfinished, err := read(ctx, c.to, unfinishedName)
	switch {
	case err == nil:
		earlier = append(earlier, unfinished)
	case !errors.Is(err, fs.ErrNotExist) && !errors.As(err, new(*DamageError)): // without this file, the run only copies more
		return err
	}
	c.reusable = &Manifest{Format: format, Cluster: c.m.Cluster, ID: c.m.ID, Key: c.m.Key}
	for _, m := range earlier {
		if m.ID != c.m.ID {
			return fmt.Errorf("%s has a backup of another cluster (%q, id %v), and this cluster is %q, id %v: choose an empty directory or prefix. A cluster gets a new id when it is recovered or restored",
				c.to, m.Cluster, m.ID, c.m.Cluster, c.m.ID)
		}
		if m.Key != c.m.Key {
			c.opt.Progress(fmt.Sprintf("the key has changed from %s to %s, so all data is copied again", m.Key, c.m.Key))
			continue
		}
		for _, s := range m.Sets {
			c.addReusable(s.ID, s.Messages...)
		}
	}
	return c.reusable.write(ctx, c.to, unfinishedName)
}

// noteDamage reports why an object of an earlier run cannot be reused. An I/O error, as from a bad sector, counts as
// damage. noteDamage fails if ctx has ended or the storage service does not answer: that says nothing about the object.
func (c *backupRun) noteDamage(ctx context.Context, why error) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if errors.Is(why, errUnavailable) {
		return why
	}
	if !slices.Contains(c.damage, why.Error()) {
		c.damage = append(c.damage, why.Error())
		c.opt.Progress(fmt.Sprintf("%v; copying the object's data from the cluster again. Earlier backup generations that use this object may not be restorable", why))
	}
	return nil
}

// addReusable records message ranges that are durably stored at the destination. A new range replaces all ranges that it overlaps,
// because it has the messages that are still needed.
func (c *backupRun) addReusable(id api.SetID, ranges ...MessageRange) {
	s := c.reusable.set(id)
	if s == nil {
		c.reusable.Sets = append(c.reusable.Sets, Set{ID: id})
		s = &c.reusable.Sets[len(c.reusable.Sets)-1]
	}
	for _, p := range ranges {
		s.Messages = append(slices.DeleteFunc(s.Messages, func(o MessageRange) bool { return o.Lo < p.Hi && p.Lo < o.Hi }), p)
	}
	slices.SortFunc(s.Messages, func(a, b MessageRange) int { return cmp.Compare(a.Lo, b.Lo) })
}

// put stores data as one object of a set. The object's name consists of prefix and a hash of the data, so a name is never reused for
// different bytes.
func (c *backupRun) put(ctx context.Context, id api.SetID, prefix string, data []byte) (Object, error) {
	sum := codec.Checksum(data)
	o := Object{Name: fmt.Sprintf("set-%03d/%s-%s", id, prefix, nameSuffix(c.to, data, sum)), Size: int64(len(data)), Sum: sum}
	if err := c.to.Put(ctx, o.Name, data); err != nil {
		return o, fmt.Errorf("write %s to %s: %w", o.Name, c.to, err)
	}
	c.copied += o.Size
	return o, nil
}

// copyLog copies the log entries after the snapshot, up to and including s.End.
func (c *backupRun) copyLog(ctx context.Context, s *Set) error {
	var data []byte
	first := s.Index + 1
	for next := first; next <= s.End; {
		q := fetch.Request{Kind: fetch.Entries, Index: s.Index, Lo: next, Hi: s.End + 1}
		a, raw, err := c.ask(ctx, s.ID, request{Request: q})
		if err != nil {
			return err
		}
		if len(a.Entries) == 0 || a.Entries[0].GetIndex() != next {
			return fmt.Errorf("the leader of replica set %d no longer has log entry %d: %w", s.ID, next, set.ErrNotPinned)
		}
		next = a.Entries[len(a.Entries)-1].GetIndex() + 1
		data = appendResponse(data, raw)
		if len(data) < objectBytes && next <= s.End {
			continue
		}
		o, err := c.put(ctx, s.ID, fmt.Sprintf("log-%d-%d", first, next-1), data)
		if err != nil {
			return err
		}
		s.Log = append(s.Log, o)
		first, data = next, nil
	}
	return nil
}

// copySet copies a set's snapshot, its reference files and the messages that they refer to.
func (c *backupRun) copySet(ctx context.Context, s *Set, snapshot *fetch.Response) error {
	state, err := c.copyPart(ctx, s, "image", fetch.Request{Kind: fetch.Snapshot, Index: s.Index}, int64(snapshot.Size), &s.Snapshot)
	if err != nil {
		return err
	}
	if codec.Checksum(state) != snapshot.Sum {
		return fmt.Errorf("the snapshot of replica set %d does not match the checksum that its leader reported: %w", s.ID, set.ErrNotPinned)
	}
	for _, f := range snapshot.Files {
		refs := Refs{File: f}
		name := strings.TrimSuffix(f.Name, refsSuffix)
		data, err := c.reuseRefFile(ctx, s.ID, &refs)
		if err != nil {
			return err
		}
		if data == nil {
			if data, err = c.copyPart(ctx, s, name, fetch.Request{Kind: fetch.File, Index: s.Index, Name: f.Name}, f.Size, &refs.Blob); err != nil {
				return err
			}
		}
		if codec.Checksum(data) != f.CRC {
			return fmt.Errorf("message index file %s of replica set %d has changed during the backup, probably because the set has a new leader: %w", f.Name, s.ID, set.ErrNotPinned)
		}
		s.Refs = append(s.Refs, refs)
	}
	return (&messageCopier{c, s}).copy(ctx)
}

const refsSuffix = ".chunk"

// reuseRefFile looks for an intact copy of a reference file in the last generation. If there is one, it sets f.Blob to that copy and
// returns the content; otherwise it returns nil.
func (c *backupRun) reuseRefFile(ctx context.Context, id api.SetID, f *Refs) ([]byte, error) {
	last := c.catalog.last()
	if last == nil || last.Key != c.m.Key || last.set(id) == nil {
		return nil, nil
	}
	for _, old := range last.set(id).Refs {
		if old.File != f.File {
			continue
		}
		data, err := getAll(ctx, c.to, old.Blob)
		if err != nil {
			return nil, c.noteDamage(ctx, err)
		}
		f.Blob = old.Blob
		return data, nil
	}
	return nil, nil
}

// copyPart downloads a snapshot or a reference file of known size, stores it as objects that it appends to blob, and returns the
// content.
func (c *backupRun) copyPart(ctx context.Context, s *Set, prefix string, q fetch.Request, size int64, blob *Blob) ([]byte, error) {
	all := make([]byte, 0, size)
	for int64(len(all)) < size {
		q.Offset = uint64(len(all))
		a, _, err := c.ask(ctx, s.ID, request{Request: q})
		if err != nil {
			return nil, err
		}
		if len(a.Data) == 0 || int64(len(all)+len(a.Data)) > size {
			return nil, fmt.Errorf("%s of replica set %d does not have the size that the leader reported: %w", prefix, s.ID, set.ErrNotPinned)
		}
		all = append(all, a.Data...)
	}
	for lo := 0; lo < len(all); lo += objectBytes {
		o, err := c.put(ctx, s.ID, fmt.Sprintf("%s-%d-%d", prefix, s.Index, lo/objectBytes), all[lo:min(lo+objectBytes, len(all))])
		if err != nil {
			return nil, err
		}
		*blob = append(*blob, o)
	}
	return all, nil
}
