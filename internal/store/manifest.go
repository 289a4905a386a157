package store

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
)

// manifest lists the files that are part of the store. It is replaced atomically, so a crash leaves either the old or the new
// manifest.
//
//	0   magic     "cmqroot\n"
//	8   version   u32
//	12  set       u16, then 2 zero bytes
//	16  cluster   u64
//	24  replica   u64
//	32  sequence  u64   increases by one with every manifest; the hard state file has a copy, which exposes an outdated manifest
//	40  next      u64   files with this or a higher number were created later and are not part of the store
//	48  first     u64   number of the log's first segment
//	56  snapshots u32, segments u32, files u32, dead u32   lengths of the lists that follow
//	72  snapshots: number u64, index u64, term u64, time i64, size u64, sum u32, refs u32, refs × { name (u16 length, bytes), size u64, crc u32 }
//	    detached segments: number u64, first u64, last u64, end u64, size u64, salt u32
//	    archive files: number u64, lo u64, hi u64, messages u64, bytes u64, size u64, sum u32
//	    names (u16 length, bytes) of dead files that may still be on disk
//	..  crc32c    u32   of all preceding bytes
type manifest struct {
	sequence  uint64
	next      uint64
	first     uint64
	snapshots []snapshot // oldest first; at most two
	segments  []segment.Info
	files     []archive.Info
	dead      []string
}

// snapshot is a snapshot file with its reference files.
type snapshot struct {
	snapshotfile.Info
	refs []msgindex.File
}

const (
	manifestName    = "MANIFEST"
	maxManifest     = 16 << 20 // read limit in bytes, many times the size of a real manifest
	manifestMagic   = "cmqroot\n"
	manifestVersion = 1
	manifestHead    = 72
)

var le = binary.LittleEndian

func (m *manifest) clone() manifest {
	c := *m
	c.snapshots = slices.Clone(m.snapshots)
	c.segments = slices.Clone(m.segments)
	c.files = slices.Clone(m.files)
	c.dead = slices.Clone(m.dead)
	return c
}

func (m *manifest) encode(id snapshotfile.Identity) []byte {
	p := make([]byte, manifestHead)
	copy(p, manifestMagic)
	le.PutUint32(p[8:], manifestVersion)
	le.PutUint16(p[12:], id.Set)
	le.PutUint64(p[16:], id.Cluster)
	le.PutUint64(p[24:], id.Replica)
	le.PutUint64(p[32:], m.sequence)
	le.PutUint64(p[40:], m.next)
	le.PutUint64(p[48:], m.first)
	le.PutUint32(p[56:], uint32(len(m.snapshots)))
	le.PutUint32(p[60:], uint32(len(m.segments)))
	le.PutUint32(p[64:], uint32(len(m.files)))
	le.PutUint32(p[68:], uint32(len(m.dead)))
	for _, i := range m.snapshots {
		p = appendU64(p, i.Number, i.Index, i.Term, uint64(i.Time), uint64(i.Size))
		p = le.AppendUint32(p, i.Sum)
		p = appendRefs(p, i.refs)
	}
	for _, s := range m.segments {
		p = appendU64(p, s.Number, s.First, s.Last, uint64(s.End), uint64(s.Size))
		p = le.AppendUint32(p, s.Salt)
	}
	for _, f := range m.files {
		p = appendU64(p, f.Number, f.Lo, f.Hi, f.Messages, uint64(f.Bytes), uint64(f.Size))
		p = le.AppendUint32(p, f.Sum)
	}
	for _, name := range m.dead {
		p = appendName(p, name)
	}
	return codec.AppendChecksum(p, 0)
}

func appendRefs(p []byte, refs []msgindex.File) []byte {
	p = le.AppendUint32(p, uint32(len(refs)))
	for _, f := range refs {
		p = appendU64(appendName(p, f.Name), uint64(f.Size))
		p = le.AppendUint32(p, f.CRC)
	}
	return p
}

func appendU64(p []byte, values ...uint64) []byte {
	for _, v := range values {
		p = le.AppendUint64(p, v)
	}
	return p
}

func appendName(p []byte, name string) []byte {
	return append(le.AppendUint16(p, uint16(len(name))), name...)
}

// decodeManifest parses a manifest file. The error is a *segment.DamageError, *segment.VersionError or *segment.ForeignError.
func decodeManifest(path string, p []byte, id snapshotfile.Identity) (manifest, error) {
	bad := func(why string) (manifest, error) {
		return manifest{}, &segment.DamageError{File: path, Why: why, Fix: fixReplace}
	}
	if len(p) < manifestHead+4 || string(p[:8]) != manifestMagic {
		return bad("it does not begin with the magic number of a manifest")
	}
	if !codec.HasChecksum(p) {
		return bad("the checksum is wrong")
	}
	if v := le.Uint32(p[8:]); v != manifestVersion {
		return manifest{}, &segment.VersionError{File: path, Version: v, Known: manifestVersion}
	}
	have := snapshotfile.Identity{Set: le.Uint16(p[12:]), Cluster: le.Uint64(p[16:]), Replica: le.Uint64(p[24:])}
	if have != id {
		return manifest{}, &segment.ForeignError{File: path, Have: have.String(), Want: id.String()}
	}
	r := fieldReader{codec.NewReader(p[32 : len(p)-4])}
	m := manifest{sequence: r.Uint64(), next: r.Uint64(), first: r.Uint64()}
	snapshots, segments, files, dead := r.count(), r.count(), r.count(), r.count()
	for range snapshots {
		m.snapshots = append(m.snapshots, r.snapshot())
	}
	for range segments {
		m.segments = append(m.segments, segment.Info{
			Number: r.Uint64(), First: r.Uint64(), Last: r.Uint64(), End: int64(r.Uint64()), Size: int64(r.Uint64()), Salt: r.Uint32()})
	}
	for range files {
		m.files = append(m.files, archive.Info{
			Number: r.Uint64(), Lo: r.Uint64(), Hi: r.Uint64(), Messages: r.Uint64(), Bytes: int64(r.Uint64()), Size: int64(r.Uint64()), Sum: r.Uint32()})
	}
	for range dead {
		m.dead = append(m.dead, r.name())
	}
	if r.End() != nil || m.first == 0 {
		return bad("its content is inconsistent")
	}
	return m, nil
}

// fieldReader reads the fields of a manifest in order.
type fieldReader struct{ codec.Reader }

// count reads the length of a list whose items take at least two bytes each.
func (r *fieldReader) count() int { return r.Count32(2) }

func (r *fieldReader) name() string { return string(r.Take(int(r.Uint16()))) }

func (r *fieldReader) snapshot() snapshot {
	i := snapshot{
		Number: r.Uint64(), Index: r.Uint64(), Term: r.Uint64(), Time: int64(r.Uint64()), Size: int64(r.Uint64()), Sum: r.Uint32(),
	}
	i.refs = r.refs()
	return i
}

func (r *fieldReader) refs() (list []msgindex.File) {
	for range r.count() {
		list = append(list, msgindex.File{Name: r.name(), Size: int64(r.Uint64()), CRC: r.Uint32()})
	}
	return list
}

// change applies edit to a copy of the manifest, makes the copy durable, and only then publishes it in memory.
//
// created are the new files that this manifest is the first to list. They are removed if the change fails. dead are the files that
// it no longer lists. They are removed by sweep, which the caller calls once their readers are closed, or by the next Open.
func (s *Store) change(created, dead []string, edit func(m *manifest)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.man.clone()
	edit(&m)
	m.sequence++
	m.next = s.next
	m.dead = s.deadNames(&m, dead)
	err := s.recordManifestSequence() // never get two ahead of the hard state file, or Open would take that file for an old copy
	if err == nil {
		err = vfs.WriteFile(s.fs, s.path(manifestName), m.encode(identityOf(&s.opt)))
	}
	if err != nil {
		s.removeCreated(created)
		return err
	}
	s.man = m
	s.damage = slices.DeleteFunc(s.damage, func(d Damage) bool { return d.Kind == KindManifest })
	for _, name := range dead {
		s.dead[name] = true
	}
	if err := s.recordManifestSequence(); err != nil { // the new manifest is durable, so this error must not fail the change
		s.logger().Warn("the replica's list of files (manifest) was saved, but its sequence number could not be written to the Raft hard state file yet", "dir", s.dir, "error", err)
	}
	return nil
}

// recordManifestSequence writes the current manifest's sequence number to the log's hard state file.
func (s *Store) recordManifestSequence() error {
	if s.log == nil || s.log.ManifestSequence() == uint32(s.man.sequence) {
		return nil
	}
	return s.log.RecordManifestSequence(s.man.sequence)
}

// deadNames lists the files that may still be on disk and that the manifest m does not need.
func (s *Store) deadNames(m *manifest, dead []string) []string {
	known := m.names()
	var names []string
	for _, list := range [][]string{slices.Sorted(maps.Keys(s.dead)), dead, filesOnlyOf(s.discarded, m.snapshots)} {
		for _, name := range list {
			if !known[name] {
				known[name] = true
				names = append(names, name)
			}
		}
	}
	return names
}

// removeCreated removes the new files of a failed change. If the new manifest may have reached the disk despite the error, the files
// are only marked as dead, and a later change removes them.
func (s *Store) removeCreated(created []string) {
	if now, err := s.readManifest(); err != nil || now.sequence != s.man.sequence {
		for _, name := range created {
			s.dead[name] = true
		}
		return
	}
	for _, name := range append(created, manifestName+vfs.TempSuffix) {
		if err := s.fs.Remove(s.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.dead[name] = true
		}
	}
}

// sweep removes the dead files. Unless the disk is low on space, large files are only renamed, and Maintain removes them gradually.
// A file that cannot be removed stays marked as dead and is retried later.
func (s *Store) sweep() {
	s.trashDead()
	if s.trashed.lowOnSpace.Load() {
		s.dropTrash()
	}
}

func (s *Store) trashDead() {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.man.names()
	for _, name := range slices.Sorted(maps.Keys(s.dead)) {
		if !known[name] {
			if err := s.trash(name); err != nil {
				s.logger().Warn("an obsolete file could not be deleted yet", "file", s.path(name), "error", err)
				continue
			}
			s.damage = slices.DeleteFunc(s.damage, func(d Damage) bool { return d.File == s.path(name) })
		}
		delete(s.dead, name)
	}
}

// names returns the files that the manifest lists as needed.
func (m *manifest) names() map[string]bool {
	names := map[string]bool{}
	for _, i := range m.snapshots {
		names[i.Name()] = true
		for _, f := range i.refs {
			names[f.Name] = true
		}
	}
	for _, i := range m.segments {
		names[i.Name()] = true
	}
	for _, i := range m.files {
		names[i.Name()] = true
	}
	return names
}

// nextFileNumber returns a file number that has never been used.
func (s *Store) nextFileNumber() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next++
	return s.next - 1
}

// manifest returns the current manifest. The caller must not modify it.
func (s *Store) manifest() manifest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.man
}

// newest returns the newest snapshot, or nil if there is none.
func (m *manifest) newest() *snapshot {
	if len(m.snapshots) == 0 {
		return nil
	}
	return &m.snapshots[len(m.snapshots)-1]
}

// floor returns the older snapshot's index + 1. Both snapshots include all entries below it.
func (m *manifest) floor() uint64 {
	if len(m.snapshots) == 0 {
		return 0
	}
	return m.snapshots[0].Index + 1
}
