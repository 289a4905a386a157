package sqs

import (
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// deadLetterSource is an extension of the entries of SendMessageBatch, with which cmq import sqs stores a dead letter so that it can be
// redriven. A source that cannot be kept does not refuse the message; the result of an entry repeats the source only if it was kept.
type deadLetterSource struct {
	DeadLetterQueueSourceArn string `json:",omitempty"`
}

// importedSources returns the source of each entry of a batch for q, and clears the ARNs of the sources that cannot be kept. There are at
// most awscall.MaxBatchEntries entries.
func (c call) importedSources(q *queue, entries []sendEntry) (sources [awscall.MaxBatchEntries]api.ImportedSource, err error) {
	var now time.Time
	for i := range entries {
		arn := &entries[i].DeadLetterQueueSourceArn
		if *arn == "" {
			continue
		}
		source, err := c.findSource(q, *arn)
		if err != nil && !errors.Is(err, api.ErrQueueNotExist) {
			return sources, err
		}
		if source == nil || source.ID == q.ID || source.Attributes.Groups.FIFO != q.Attributes.Groups.FIFO {
			*arn = ""
			continue
		}
		if now.IsZero() {
			now = c.Now()
		}
		sources[i] = api.ImportedSource{Queue: source.ID, Sent: now}
	}
	return sources, nil
}

// findSource returns the queue with this ARN, or nil unless both queues are the account's own. A redrive sends to that queue, so the caller
// must be allowed to do that too.
func (c call) findSource(q *queue, arn string) (*api.Queue, error) {
	account := c.Caller.Principal.Account()
	a, ok := parseARN(arn)
	if !ok || !c.IsNumberOf(account, a.account) || !api.ValidQueueName(a.name) {
		return nil, nil
	}
	target, denied := c.Backend().Authorize(&c.Caller, frontend.SendMessage, a.name, "")
	if denied != nil || target.Account() != account || q.target.Account() != account {
		return nil, nil
	}
	source := c.Backend().KnownQueue(target)
	if source != nil {
		return source, nil
	}
	ctx, cancel := c.Context()
	defer cancel()
	return c.Backend().FindQueue(ctx, target) // the import may just have created it at another node
}
