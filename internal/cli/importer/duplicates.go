package importer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
)

// copySource adapts the deduplication ids of copies to their destination. A copy is a message of the input that has a msgId, so a queue
// has stored it before. Two copies with different ids are different messages, even if their deduplication ids are equal: the second was
// sent after the window of the first, or to another group.
type copySource struct {
	messageSource
	renew bool // --new-dedup-ids
	to    func() destination
	warn  func(string)
	seen  map[api.DedupHash]string // the msgId of the first copy with each deduplication id
}

func (c *copySource) next() (inputMessage, error) {
	m, err := c.messageSource.next()
	if err != nil || m.id == "" {
		return m, err
	}
	policy, id := c.to().dedup, m.fields.DedupID
	if id == "" && policy.ByContent {
		id = api.ContentDedupID([]byte(m.body))
	}
	if id == "" {
		return m, nil
	}
	if policy.Window == 0 {
		c.warn("the destination does not deduplicate, so the copies are sent without their deduplication ids")
		m.dedupID = new("")
		return m, nil
	}
	if policy.PerGroup {
		id += " " + m.fields.GroupID
	}
	key := api.NewDedupHash(id)
	c.seen[key] = cmp.Or(c.seen[key], m.id)
	if !c.renew && c.seen[key] == m.id {
		return m, nil
	}
	if !c.renew {
		c.warn(fmt.Sprintf("line %d and an earlier line are different messages with one deduplication id; all such lines get new ids, so that "+
			"they are stored", m.line))
	}
	m.dedupID = new(api.ContentDedupID(fmt.Appendf(nil, "%s %s", m.id, id))) // the same in each run, so that a file can be sent again
	return m, nil
}

// maxReportedDuplicates is the maximum number of duplicates that get their own line on standard error.
const maxReportedDuplicates = 10

// noteDuplicates reports the messages of a request that were not stored.
func (s *sender) noteDuplicates(ctx context.Context, some []inputMessage, result client.SendResult) {
	for _, i := range result.DuplicateIndexes {
		if i < 0 || i >= min(len(some), len(result.IDs)) {
			continue
		}
		what := fmt.Sprintf("message %d", s.sent+i+1)
		if some[i].line > 0 {
			what = fmt.Sprintf("line %d", some[i].line)
		}
		isRefusedCopy := s.isRefusedCopy(ctx, &some[i], result.IDs[i])
		if isRefusedCopy {
			s.refusedCopies++
		}
		if s.reported < maxReportedDuplicates || isRefusedCopy {
			s.reported++
			s.progress.clear()
			fmt.Fprintf(s.config.Stderr, "cmq: %s was not stored: it is a duplicate of message %s, which has the same deduplication id\n",
				what, s.config.shownID(result.IDs[i]))
		}
	}
	s.duplicates += result.Duplicates
	for i := 0; i < len(some) && len(s.unexplained) > 0; i++ {
		id := some[i].originalID()
		for _, line := range s.unexplained[id] {
			s.refusedCopies++
			s.progress.clear()
			fmt.Fprintf(s.config.Stderr, "cmq: line %d was not stored: it is a duplicate of the original of line %d\n",
				line, some[i].line)
		}
		delete(s.unexplained, id)
	}
}

// originalID returns the id of the message that m copies, as a response has it, or "" if m is no copy.
func (m *inputMessage) originalID() string {
	id, ok := api.ParseMsgID(m.id)
	if !ok {
		return ""
	}
	return id.String()
}

// isRefusedCopy reports whether m is a copy, and was dropped in favour of its original or of a different message.
// The message with the id holder can also be a copy from an earlier run, so a doubt is no failure.
func (s *sender) isRefusedCopy(ctx context.Context, m *inputMessage, holder string) bool {
	switch m.originalID() {
	case "":
		return false
	case holder:
		return true
	}
	if s.peek != nil {
		page, err := s.peek(ctx, client.PeekOptions{ID: holder})
		if err != nil { // the key may not peek, or the topic keeps no history
			s.peek = nil
		} else if len(page.Messages) > 0 {
			return page.Messages[0].Body != m.body
		}
	}
	if s.unexplained == nil {
		s.unexplained = make(map[string][]int)
	}
	s.unexplained[holder] = append(s.unexplained[holder], m.line)
	return false
}

// concludeDuplicates sums up the duplicates. Dropping a repeated send is what the sender of a deduplication id asks for. But it is a
// failure if a copy is dropped as a duplicate of the very message that it copies, because that message may be gone,
// or as a duplicate of a different message.
func (s *sender) concludeDuplicates() error {
	if s.refusedCopies > 0 {
		err := fmt.Errorf("%s %s has dropped %d of the %d messages as duplicates of their originals or of "+
			"different messages", s.kind, s.name, s.refusedCopies, s.sent)
		return advice.Error{Err: err,
			Advice: "to store the copies too, send only these lines again, with --new-dedup-ids"}
	}
	if s.duplicates > s.reported || s.duplicates > 0 && s.sent > 1 {
		fmt.Fprintf(s.config.Stderr, "cmq: messages stored: %d; dropped as duplicates: %d\n", s.sent-s.duplicates, s.duplicates)
	}
	return nil
}
