package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve/copylist"
	"github.com/opencmq/cmq/internal/store"
)

const (
	// maxRefs limits the number of messages in one request, which must fit the size limit of an admin request.
	maxRefs = 6000
	// messageOverhead is what a message takes in a response besides its body: messageItem of package transport.
	messageOverhead = 30
	// checkpointInterval is how often the stored message ranges are written to unfinished.json. If the run is interrupted, the next
	// run copies the messages since the last checkpoint again.
	checkpointInterval = 5 * time.Second
	// minReusableBytes is the smallest message range that is reused. A smaller range is copied again together with the new messages,
	// so that the number of ranges does not grow with each backup.
	minReusableBytes = objectBytes / 8
	// minLivePercent is the share of a range's bytes that must still be needed for the range to be reused. Below it, the needed
	// messages are copied again.
	minLivePercent = 33
)

// messageCopier copies the messages that the snapshot of a set refers to.
type messageCopier struct {
	*backupRun
	set *Set
}

// span is the log entries [lo, hi), with the approximate size of their needed messages.
type span struct {
	lo, hi uint64
	bytes  int64
}

// copy copies the needed messages that earlier backups do not have, and lists all ranges in the manifest.
func (m *messageCopier) copy(ctx context.Context) error {
	live := copylist.Remote(func(name string) ([]byte, error) { return m.list(ctx, m.set, name) })
	var spans []span
	err := live.Weigh(func(lo, hi, bytes uint64) {
		// A range must not claim later entries, because it does not have their messages.
		spans = append(spans, span{lo, min(hi, m.set.Index+1), int64(bytes)})
	})
	if err != nil {
		return err
	}
	absentBefore := m.newlyAbsent
	have, err := m.reuse(ctx, live, m.reusableRanges(spans))
	if err != nil {
		return err
	}
	for _, w := range windows(spans, have) {
		copied, err := m.fill(ctx, live, MessageRange{Lo: w.lo, Hi: w.hi}, store.RefSet{})
		if err != nil {
			return err
		}
		have = append(have, copied)
		if err := m.checkpoint(ctx); err != nil {
			return err
		}
	}
	slices.SortFunc(have, func(a, b MessageRange) int { return cmp.Compare(a.Lo, b.Lo) })
	m.set.Messages = have
	if m.newlyAbsent > absentBefore {
		m.absentAt[m.set.ID], _, err = m.logEnd(ctx, m.set.ID, 0)
	}
	return err
}

// checkpoint writes the stored message ranges to unfinished.json, at most once per checkpointInterval, so that the next run can
// reuse them if this run is interrupted.
func (m *messageCopier) checkpoint(ctx context.Context) error {
	if m.Now().Sub(m.checkpointedAt) < checkpointInterval {
		return nil
	}
	m.checkpointedAt = m.Now()
	return m.reusable.write(ctx, m.to, unfinishedName)
}

// reusableRanges returns the message ranges of earlier backups that are worth keeping.
func (m *messageCopier) reusableRanges(spans []span) []MessageRange {
	s := m.reusable.set(m.set.ID)
	if s == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Messages), func(p MessageRange) bool {
		needed := int64(0)
		for _, s := range spans {
			needed += s.within(p.Lo, p.Hi).bytes
		}
		return needed == 0 || p.Blob.size() < minReusableBytes || 100*needed < minLivePercent*p.Blob.size()
	})
}

// reuse reads message ranges of earlier backups, and returns those without damage or erased messages, after adding the
// messages that they lack. The messages of the other ranges are then copied from the cluster again.
func (m *messageCopier) reuse(ctx context.Context, live store.Live, ranges []MessageRange) (good []MessageRange, err error) {
	for _, p := range ranges {
		if m.complete[p.Blob[len(p.Blob)-1]] {
			good = append(good, p)
			continue
		}
		stored, count, err := m.storedIn(ctx, p.Blob)
		usable := false
		if err == nil {
			usable, err = m.respectsErasure(live, p, stored, count)
		} else {
			err = m.noteDamage(ctx, err)
		}
		if err == nil && usable {
			p, err = m.fill(ctx, live, p, stored)
		}
		if err != nil {
			return nil, err
		}
		if usable {
			good = append(good, p)
			continue
		}
		s := m.reusable.set(m.set.ID)
		s.Messages = slices.DeleteFunc(s.Messages, func(o MessageRange) bool { return o.Lo == p.Lo })
	}
	return good, nil
}

// respectsErasure reports whether the cluster has no erasure deadline, or still needs all count stored messages of a range.
func (m *messageCopier) respectsErasure(live store.Live, p MessageRange, stored store.RefSet, count int) (bool, error) {
	if !slices.Contains(m.m.Protections, erasureSetting) {
		return true, nil
	}
	needed := store.RefSet{}
	err := live.Each(p.Lo, p.Hi, func(r store.Run) error {
		for i := range r.N {
			ref := store.Ref{Index: r.Index, Slot: r.Slot + i}
			if stored.Has(ref) && !needed.Has(ref) {
				needed.Add(ref)
				count--
			}
		}
		return nil
	})
	return count == 0, err
}

// storedIn reads and checks the objects of a message range, and returns their messages and how many those are.
func (m *messageCopier) storedIn(ctx context.Context, b Blob) (stored store.RefSet, count int, err error) {
	stored = store.RefSet{}
	err = eachResponse(ctx, m.to, b, func(a *fetch.Response) error {
		for i := range a.Messages {
			stored.Add(a.Messages[i].Ref)
		}
		count += len(a.Messages)
		return nil
	})
	return stored, count, err
}

// within returns the part of the span that lies in [lo, hi), with a proportional share of its bytes.
func (s span) within(lo, hi uint64) span {
	lo, hi = max(lo, s.lo), min(hi, s.hi)
	if lo >= hi {
		return span{}
	}
	return span{lo, hi, max(1, s.bytes*int64(hi-lo)/int64(s.hi-s.lo))}
}

// windows returns the parts of the spans that no range in have covers. It merges neighbouring parts so that each window has about
// the size of one object.
func windows(spans []span, have []MessageRange) (list []span) {
	var uncovered []span
	for _, s := range spans {
		lo := s.lo
		for _, p := range have { // ascending
			if p.Lo < s.hi && lo < p.Hi {
				if lo < p.Lo {
					uncovered = append(uncovered, s.within(lo, p.Lo))
				}
				lo = p.Hi
			}
		}
		if lo < s.hi {
			uncovered = append(uncovered, s.within(lo, s.hi))
		}
	}
	slices.SortFunc(uncovered, func(a, b span) int { return cmp.Compare(a.lo, b.lo) })
	for _, s := range uncovered {
		n := len(list) - 1
		between := n >= 0 && slices.ContainsFunc(have, func(p MessageRange) bool { return p.Lo >= list[n].hi && p.Hi <= s.lo })
		if n >= 0 && (s.lo < list[n].hi || !between && list[n].bytes+s.bytes <= objectBytes) {
			list[n].hi = max(list[n].hi, s.hi)
			list[n].bytes += s.bytes
			continue
		}
		list = append(list, s)
	}
	return list
}

// fill adds the needed messages to a range, except those in seen, and records the range as reusable.
func (m *messageCopier) fill(ctx context.Context, live store.Live, copied MessageRange, seen store.RefSet) (MessageRange, error) {
	missingBefore := m.m.Missing
	var refs []store.Ref
	var sizes []int // one for each of refs
	var data []byte
	bytes := 0
	flush := func(last bool) error {
		for len(refs) > 0 {
			q := fetch.Request{Kind: fetch.Messages, Index: m.set.Index, Refs: refs[:min(len(refs), maxRefs)]}
			a, raw, err := m.ask(ctx, m.set.ID, request{Request: q, sizes: sizes})
			if err != nil {
				return err
			}
			if raw != nil {
				data = appendResponse(data, raw)
			}
			checked := min(int(a.Checked), len(refs))
			m.noteAbsent(refs[:checked], a.Messages)
			refs = refs[checked:]
			sizes = sizes[checked:]
		}
		bytes = 0
		if len(data) == 0 || !last && len(data) < objectBytes {
			return nil
		}
		o, err := m.put(ctx, m.set.ID, fmt.Sprintf("messages-%d-%d", copied.Lo, len(copied.Blob)), data)
		copied.Blob, data = append(slices.Clip(copied.Blob), o), nil
		return err
	}
	err := live.Each(copied.Lo, copied.Hi, func(r store.Run) error {
		for i := range r.N {
			if ref := (store.Ref{Index: r.Index, Slot: r.Slot + i}); seen.Add(ref) {
				refs = append(refs, ref)
				sizes = append(sizes, int(r.Bytes)/int(r.N)+messageOverhead)
			}
		}
		bytes += int(r.Bytes)
		if len(refs) < maxRefs && bytes < fetch.PartBytes {
			return nil
		}
		return flush(false)
	})
	if err == nil {
		err = flush(true)
	}
	if err != nil {
		return copied, err
	}
	if len(copied.Blob) > 0 && m.m.Missing == missingBefore && copied.Hi <= m.set.Index+1 {
		last := copied.Blob[len(copied.Blob)-1]
		if !m.complete[last] && copied.Blob.size() >= minReusableBytes {
			m.gained++
		}
		m.complete[last] = true
	}
	m.addReusable(m.set.ID, copied)
	return copied, nil
}

// noteAbsent records the requested messages that the response does not contain, because no replica has them.
func (m *messageCopier) noteAbsent(requested []store.Ref, received []store.Message) {
	if len(received) == len(requested) {
		return
	}
	have := store.RefSet{}
	for i := range received {
		have.Add(received[i].Ref)
	}
	if m.absent[m.set.ID] == nil {
		m.absent[m.set.ID] = store.RefSet{}
	}
	for _, ref := range requested {
		if have.Has(ref) {
			continue
		}
		m.m.Missing++
		if !m.absent[m.set.ID].Has(ref) {
			m.absent[m.set.ID].Add(ref)
			m.newlyAbsent++
		}
	}
}
