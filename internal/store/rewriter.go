package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/store/archive"
)

// rewriter writes the new files of one rewrite.
type rewriter struct {
	s        *Store
	fetch    func([]Ref) ([]Message, error)
	throttle func(int) error
	cursor   archive.Cursor
	w        *archive.Writer
	files    []archive.Info
	seen     RefSet                 // messages that were already copied, or found to be lost
	lost     func(Ref)              // called for messages that no replica has; nil: such a message fails the rewrite
	minLimit int64                  // raises Store.fileLimit
	whole    map[*archivedFile]bool // the files outside the group that isElsewhere has examined
	pending  int                    // bytes copied since the last call of throttle
}

func (c *rewriter) run(group []*archivedFile, run Run) error {
	if !covers(group, run.Index) {
		return nil
	}
	for i := range run.N {
		ref := Ref{Index: run.Index, Slot: run.Slot + i}
		if !c.seen.Add(ref) || c.isElsewhere(group, ref) {
			continue
		}
		m, err := c.read(ref)
		if errors.Is(err, ErrMessageNotFound) && c.fetch == nil {
			continue // no file lists the message: it is still to be fetched, and Missing reports it
		}
		if err != nil && c.lost != nil && errors.Is(err, errNoReplica) {
			c.lost(ref)
			continue
		}
		if err != nil {
			return err
		}
		if err := c.add(m); err != nil {
			return err
		}
	}
	return nil
}

// isElsewhere reports whether a file outside the group has an intact copy of the message, which was fetched from a
// peer. Live bytes are counted by ranges of entries, so no compaction would ever remove a second copy.
func (c *rewriter) isElsewhere(group []*archivedFile, ref Ref) (found bool) {
	c.s.archiveFiles.covering(ref.Index, func(p *archivedFile) bool {
		if slices.Contains(group, p) || !c.isWhole(p) {
			return true
		}
		c.s.archiveFiles.touch(p)
		_, err := p.get(ref, &c.s.entries, &c.cursor)
		found = err == nil
		return !found
	})
	return found
}

func (c *rewriter) isWhole(p *archivedFile) bool {
	whole, known := c.whole[p]
	if !known {
		why, err := c.s.examine(p)
		whole = why == "" && err == nil
		if c.whole == nil {
			c.whole = map[*archivedFile]bool{}
		}
		c.whole[p] = whole
	}
	return whole
}

// read reads a message locally and, only if that fails, fetches it from a peer.
func (c *rewriter) read(ref Ref) (Message, error) {
	m, err := c.s.readMessage(ref, &c.cursor)
	if err == nil || c.fetch == nil {
		return m, err
	}
	found, fetchErr := c.fetch([]Ref{ref})
	if fetchErr != nil {
		return m, errors.Join(err, fetchErr)
	}
	if len(found) != 1 || found[0].Ref != ref {
		return m, fmt.Errorf("%w: %w", errNoReplica, err)
	}
	return found[0], nil
}

// errNoReplica means that no replica has the message.
var errNoReplica = errors.New("no replica has the message")

// add writes a message under the throttle.
func (c *rewriter) add(m Message) error {
	if err := c.write(m); err != nil {
		return err
	}
	c.pending += 2 * len(m.Body)
	if c.pending < rewriteStep {
		return nil
	}
	n := c.pending
	c.pending = 0
	return c.throttle(n)
}

func (c *rewriter) write(m Message) error {
	if c.w != nil && c.w.Full(len(m.Body), max(c.s.fileLimit(), c.minLimit)) {
		if err := c.end(); err != nil {
			return err
		}
	}
	if c.w == nil {
		w, err := archive.Create(c.s.fs, c.s.dir, c.s.archiveID(), c.s.nextFileNumber())
		if err != nil {
			return err
		}
		c.w = w
	}
	return c.w.Add(m)
}

func (c *rewriter) end() error {
	w := c.w
	c.w = nil
	info, err := w.Finish()
	if err == nil {
		c.files = append(c.files, info)
	}
	return err
}

func (c *rewriter) finish() ([]archive.Info, error) {
	if c.w != nil {
		if err := c.end(); err != nil {
			return nil, err
		}
	}
	files := c.files
	c.files = nil
	return files, nil
}

// abort removes the files of an unfinished rewrite. After finish it does nothing.
func (c *rewriter) abort() {
	if c.w != nil {
		c.w.Abort()
	}
	for i := range c.files {
		_ = c.s.fs.Remove(c.s.path(c.files[i].Name())) // on failure, the next startup removes the file
	}
}
