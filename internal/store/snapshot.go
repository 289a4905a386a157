package store

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/opencmq/cmq/internal/store/segment"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
)

// LatestSnapshot returns the newest readable snapshot, or ErrNoSnapshot. Unreadable snapshots are logged and added to Damage. Damage
// of the newest snapshot loses no data, because the log has every entry after the older snapshot.
func (s *Store) LatestSnapshot() (Snapshot, error) {
	m := s.manifest()
	for i := len(m.snapshots) - 1; i >= 0; i-- {
		img, err := s.readSnapshot(&m.snapshots[i])
		var damage *segment.DamageError
		switch {
		case err == nil:
			return img, nil
		case !errors.As(err, &damage) && !errors.Is(err, fs.ErrNotExist):
			return Snapshot{}, err
		}
		s.logger().Warn("a snapshot is unreadable; trying the previous one", "error", err)
		s.noteDamage(Damage{File: s.path(m.snapshots[i].Name()), Kind: KindSnapshot, Number: m.snapshots[i].Number, Why: err.Error()})
	}
	return Snapshot{}, fmt.Errorf("%s: %w", s.dir, ErrNoSnapshot)
}

func (s *Store) readSnapshot(i *snapshot) (Snapshot, error) {
	img, err := snapshotfile.Load(s.fs, s.dir, identityOf(&s.opt), i.Info)
	return Snapshot{Snapshot: img, Refs: i.refs}, segment.ForeignAsDamage(err)
}

// readVoters returns the set's voters according to the newest readable snapshot.
func (s *Store) readVoters() ([]uint64, error) {
	if s.opt.Voters == nil {
		return nil, nil
	}
	img, err := s.LatestSnapshot()
	switch {
	case errors.Is(err, ErrNoSnapshot):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return s.applyVoters(&img), nil
}

// applyVoters returns the voters in the snapshot, and records whether this replica is the only one and so has no peer to repair
// from.
func (s *Store) applyVoters(img *Snapshot) []uint64 {
	if s.opt.Voters == nil {
		return nil
	}
	voters := s.opt.Voters(img.ConfState)
	if len(voters) > 0 {
		s.onlyReplica.Store(len(voters) == 1 && voters[0] == s.opt.Replica)
	}
	return voters
}

// SaveSnapshot makes the snapshot durable and the newest, and removes the files that only snapshots before the last two needed.
// After an error the snapshot does not exist and the store is unchanged, so a full disk is harmless.
func (s *Store) SaveSnapshot(img Snapshot) error {
	if durable := s.log.DurableIndex(); img.Index > durable {
		return fmt.Errorf("%w: the snapshot ends at entry %d, but the log is on disk only up to entry %d", ErrNotDurable, img.Index, durable)
	}
	info, err := s.save(&img)
	if err != nil {
		return err
	}
	return s.changeSnapshots([]string{info.Name()}, nil, func(m *manifest) {
		// A snapshot with a higher index must be unreadable, or the state would have been loaded from it. Drop it, so that it
		// neither displaces this snapshot nor lets the log be shortened.
		m.snapshots = without(m.snapshots, func(i snapshot) bool { return i.Index > img.Index })
		m.snapshots = append(m.snapshots, snapshot{Info: info, refs: img.Refs})
	})
}

// save writes a snapshot file durably, including the names of its reference files.
func (s *Store) save(img *Snapshot) (snapshotfile.Info, error) {
	s.applyVoters(img)
	file := img.Snapshot
	file.Files = appendRefs(nil, img.Refs)
	return snapshotfile.Save(s.fs, s.dir, identityOf(&s.opt), s.nextFileNumber(), &file)
}

// keptSnapshots is how many snapshots are kept: the newest, and one to fall back on.
const keptSnapshots = 2

// changeSnapshots changes the manifest, and then removes the files of the snapshots that it no longer lists.
func (s *Store) changeSnapshots(created, dead []string, edit func(m *manifest)) error {
	discarded := s.discarded
	err := s.change(created, dead, func(m *manifest) {
		before := slices.Clone(m.snapshots)
		edit(m)
		before = append(before, m.snapshots...)
		if n := len(m.snapshots) - keptSnapshots; n > 0 {
			m.snapshots = m.snapshots[n:]
		}
		s.discarded = append(slices.Clone(s.discarded), without(before, func(i snapshot) bool {
			return slices.ContainsFunc(m.snapshots, func(k snapshot) bool { return k.Number == i.Number })
		})...)
	})
	if err != nil {
		s.mu.Lock()
		s.discarded = discarded
		s.mu.Unlock()
		return err
	}
	m := s.manifest()
	s.newestIndex.Store(m.newest().Index)
	s.removeDiscarded()
	return nil
}

// filesOnlyOf lists the files that belong to snapshots and not to others.
func filesOnlyOf(snapshots, others []snapshot) []string {
	kept := map[string]bool{}
	var names []string
	see := func(name string, add bool) {
		if add && !kept[name] {
			names = append(names, name)
		}
		kept[name] = true
	}
	for i, list := range [][]snapshot{others, snapshots} {
		for _, img := range list {
			see(img.Name(), i == 1)
			for _, f := range img.refs {
				see(f.Name, i == 1)
			}
		}
	}
	return names
}

// removeDiscarded removes the files of discarded snapshots, except those that are pinned because a peer is fetching them.
func (s *Store) removeDiscarded() {
	s.mu.Lock()
	unpinned := without(s.discarded, func(i snapshot) bool { return s.pins[i.Number] > 0 })
	s.discarded = without(s.discarded, func(i snapshot) bool { return s.pins[i.Number] == 0 })
	for _, name := range filesOnlyOf(unpinned, append(slices.Clone(s.man.snapshots), s.discarded...)) {
		s.dead[name] = true
	}
	s.mu.Unlock()
	s.sweep()
}
