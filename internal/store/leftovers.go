package store

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store/archive"
	"github.com/opencmq/cmq/internal/store/segment"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
)

func (s *Store) logger() *slog.Logger {
	if s.opt.Logger == nil {
		return slog.New(slog.DiscardHandler)
	}
	return s.opt.Logger
}

// removeLeftovers removes the remains of interrupted work: files that the manifest lists as dead, files that are newer than the
// manifest, and files with temporary names. It keeps other unknown files, because the manifest may be wrong. It also keeps the parts
// of a staged snapshot, so that the download can resume. Large files are removed gradually by the next Maintain.
func (s *Store) removeLeftovers() error {
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return err
	}
	known := s.knownNames()
	for _, name := range names {
		if of, ok := strings.CutSuffix(name, lostSuffix); ok && known[of] {
			continue // keep the operator's marker: the log is repaired, but the archive still lists the file
		}
		switch {
		case known[name] || s.belongsToLog(name) || strings.HasSuffix(name, partSuffix) || isBallast(name):
			continue
		case !s.isLeftover(name):
			s.logger().Warn("ignoring an unknown file in the replica's directory", "file", s.path(name))
			continue
		}
		remove := s.trash
		if strings.HasSuffix(name, trashSuffix) {
			remove = s.resumeTrash
		}
		if err := remove(name); err != nil {
			return fmt.Errorf("cannot remove a temporary file that an interrupted operation left behind: %w", err)
		}
	}
	return s.fs.SyncDir(s.dir)
}

func (s *Store) knownNames() map[string]bool {
	known := s.man.names()
	known[lockName], known[manifestName], known[badManifest], known[incompleteName] = true, true, true, true
	known[damageMarkerName] = true
	return known
}

// belongsToLog reports whether package segment manages the file: a log segment, a temporary segment or the hard state file.
func (s *Store) belongsToLog(name string) bool {
	if name == segment.HardStateFile || strings.HasSuffix(name, ".seg"+vfs.TempSuffix) {
		return true
	}
	digits, ok := strings.CutSuffix(name, ".seg")
	if !ok {
		return false
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	return err == nil && n >= s.man.first
}

// isLeftover reports whether a file that the store does not need is the remains of interrupted work.
func (s *Store) isLeftover(name string) bool {
	if slices.Contains(s.man.dead, name) {
		return true
	}
	if name == creatingName || strings.HasSuffix(name, lostSuffix) || strings.HasSuffix(name, vfs.TempSuffix) {
		return true
	}
	if s.manifestRebuilt { // a rebuilt manifest lists only the readable files, so it proves nothing about others
		return false
	}
	if strings.HasPrefix(name, refPrefix) {
		return s.isNewerRefsFile(name)
	}
	for _, suffix := range []string{archive.Suffix, snapshotfile.Suffix} {
		digits, ok := strings.CutSuffix(name, suffix)
		n, err := strconv.ParseUint(digits, 10, 64)
		if ok && err == nil && n >= s.man.next {
			return true
		}
	}
	return false
}

// refPrefix is the prefix of the names of reference files (package msgindex). An increasing number follows it.
const refPrefix = "refs-"

// isNewerRefsFile reports whether a reference file is newer than every file that a snapshot lists.
func (s *Store) isNewerRefsFile(name string) bool {
	for _, i := range s.man.snapshots {
		for _, f := range i.refs {
			if name <= f.Name {
				return false
			}
		}
	}
	return true
}
