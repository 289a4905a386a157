package segment

import "fmt"

// DropBefore removes the oldest segments whose entries are all before index, except the active segment. It returns when the removal
// is durable. An error fails the log, as in Append.
func (l *Log) DropBefore(index uint64) error {
	if l.err != nil {
		return l.err
	}
	n := 0
	for n < len(l.segs)-1 && (len(l.segs[n].table.offsets) == 0 || l.segs[n].table.last() < index) {
		n++
	}
	if n == 0 {
		return nil
	}
	return l.fail(l.drop(n))
}

// drop removes the first n segments. It records the new first segment before it removes any file. So after a crash, lower-numbered
// files are known to be leftovers, and any other missing file is known to be lost.
func (l *Log) drop(n int) error {
	if err := l.flush(true); err != nil {
		return err
	}
	first := l.segs[n].head.number
	if err := l.slots.write(func(next *slot) { next.first = first }); err != nil {
		return err
	}
	l.mu.Lock()
	dead := l.segs[:n:n]
	l.segs = append([]*segment(nil), l.segs[n:]...)
	l.read.dropBefore(l.segs[0].table.first)
	l.mu.Unlock()
	for _, s := range dead {
		if err := s.file.Close(); err != nil {
			return fmt.Errorf("close %s: %w", s.path, err)
		}
		if err := l.fs.Remove(s.path); err != nil {
			return fmt.Errorf("drop segment: %w", err)
		}
	}
	return l.fs.SyncDir(l.dir)
}
