package importer

import (
	"cmp"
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
func (s *sender) noteDuplicates(some []inputMessage, result client.SendResult) {
	for _, i := range result.DuplicateIndexes {
		if i < 0 || i >= min(len(some), len(result.IDs)) {
			continue
		}
		what := fmt.Sprintf("message %d", s.sent+i+1)
		if some[i].line > 0 {
			what = fmt.Sprintf("line %d", some[i].line)
		}
		copied, _ := api.ParseMsgID(some[i].id)
		isRefusedCopy := copied.String() == result.IDs[i]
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
}

// concludeDuplicates sums up the duplicates. Dropping a repeated send is what the sender of a deduplication id asks for. But it is a
// failure if a copy is dropped as a duplicate of the very message that it copies, because that message may be gone.
func (s *sender) concludeDuplicates() error {
	if s.refusedCopies > 0 {
		return advice.Error{Err: fmt.Errorf("%s %s has dropped %d of the %d messages as duplicates of their originals", s.kind, s.name, s.refusedCopies, s.sent),
			Advice: "to store the copies too, send only these lines again, with --new-dedup-ids"}
	}
	if s.duplicates > s.reported || s.duplicates > 0 && s.sent > 1 {
		fmt.Fprintf(s.config.Stderr, "cmq: messages stored: %d; dropped as duplicates: %d\n", s.sent-s.duplicates, s.duplicates)
	}
	return nil
}
