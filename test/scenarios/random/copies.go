package random

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/internal/store/encryption"
)

const missingCopy = "counted replica lacks messages"

// checkFiles searches a machine's disk for the waiting messages of its replicas that were acknowledged before a time.
// It does not ask the node, whose belief is what the rule tests.
func (r *run) checkFiles(m *machine, before time.Duration) error {
	stored, err := labelsOn(m)
	if err != nil {
		return err
	}
	for _, res := range r.resources {
		// A message is in one of these sets. The nodes that have a replica of each must have it.
		sets := m.site.setsOf(res.name)
		if res.isTopic() {
			sets = append(sets, m.site.setsOf(res.queue)...)
		}
		sets = append(sets, m.site.spareSetsOf(res.queue)...)
		if len(sets) == 0 || slices.ContainsFunc(sets, func(s *api.Set) bool { return !m.holds(s) }) {
			continue
		}
		wanted := r.waitingMessages(res, before)
		r.count("checked: messages in the files of a replica", len(wanted))
		if missing := slices.DeleteFunc(wanted, func(label string) bool { return stored[label] }); len(missing) > 0 {
			return fmt.Errorf("%v lacks %d messages, such as %s", m, len(missing), missing[0])
		}
	}
	return nil
}

func labelsOn(m *machine) (map[string]bool, error) {
	labels, files := map[string]bool{}, m.site.platform.copyDisk(m) // the node moves messages between its files
	decrypted, err := encryption.Unlock(files.Mount(), m.keys, "data")
	if err != nil {
		return nil, err
	}
	var content []byte
	for _, name := range files.Files() {
		content = readInto(content[:0], decrypted, name)
		for part := range bytes.SplitSeq(content, []byte(labelPrefix)) {
			const maxLabel = 32
			end := bytes.IndexByte(part[:min(len(part), maxLabel)], '.')
			labels[labelPrefix+string(part[:end+1])] = true
		}
	}
	return labels, nil
}

// readInto reads a file into an empty buffer, which it may replace. An unreadable file has no messages.
func readInto(buffer []byte, fs vfs.FS, name string) []byte {
	f, err := fs.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return buffer
	}
	defer f.Close()
	size, _ := f.Size()
	buffer = slices.Grow(buffer, int(size))[:size]
	n, _ := f.ReadAt(buffer, 0)
	if n < len(buffer) {
		return buffer[:0]
	}
	return buffer
}

// waitingMessages lists the messages that were acknowledged before a time, and that nothing may have removed.
func (r *run) waitingMessages(res *resource, before time.Duration) (labels []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	uses := r.uses()
	for _, op := range r.history.Ops {
		if res.deadLetters != nil && op.Queue == res.queue && op.Kind == check.Receive && op.Outcome == check.Info {
			return nil // any of them may be a dead letter
		}
		if op.Queue != listedName(res.name) || op.Outcome != check.OK || len(op.Bodies) == 0 || op.Return >= before {
			continue
		}
		matched, _ := r.matched(op)
		stored := matched && r.lossExemption(res, op) == "" && !r.mayBeUndone(res, r.transit(op))
		for _, label := range op.Bodies {
			if stored && len(uses[label]) == 0 && !r.mayBePurged(op) {
				labels = append(labels, label)
			}
		}
	}
	return labels
}
