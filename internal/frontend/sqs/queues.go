package sqs

import (
	"context"
	"encoding/base64"
	"errors"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

type createQueueInput struct {
	QueueName  string
	Attributes map[string]string `query:"Attribute,Name,Value"`
	Tags       map[string]string `json:"tags" query:"Tag,Key,Value"`
}

type urlResult struct {
	QueueURL string `json:"QueueUrl" query:"QueueUrl"`
}

// maxNameLength is SQS's limit for the name of a queue and the label of a permission.
const maxNameLength = api.MaxQueueNameLength

func (in *createQueueInput) checkName() error {
	base, fifo := strings.CutSuffix(in.QueueName, api.FIFOSuffix)
	if !awscall.IsIdentifier(base) || len(in.QueueName) > maxNameLength || fifo != strings.EqualFold(in.Attributes[fifoAttribute], "true") {
		return invalidParameter.With("A queue name must have 1 to %d letters, digits, hyphens or underscores. It must end with .fifo if and only if FifoQueue is true.", maxNameLength)
	}
	return nil
}

// createQueue succeeds for an existing queue if the given attributes equal its current attributes.
func (c call) createQueue(ctx context.Context, in *createQueueInput) error {
	if err := in.checkName(); err != nil {
		return err
	}
	c.SetRequestTags(in.Tags)
	target, err := c.Authorize(c.Backend(), in.QueueName, "")
	if err != nil {
		return err
	}
	var initial api.QueueAttributes
	initial.Groups.FIFO = api.HasFIFOSuffix(in.QueueName)
	// A program may call CreateQueue at each start, with the delay that its queue has.
	initial.SQSExtensions = hasLongDelay(in.Attributes) && c.hasExtensions(ctx, target)
	change, err := c.readAttributes(ctx, in.Attributes, &initial)
	if err != nil {
		return err
	}
	settings := change.QueueSettings
	if len(in.Tags) > 0 {
		settings.SQS.Tags, err = c.readTags(in.Tags)
		if err != nil {
			return err
		}
	}
	if initial.Groups.FIFO { // as in SQS, its messages need deduplication ids
		settings.DedupWindowSeconds = new(int64(api.FIFODedupWindow.Seconds()))
	}
	// An existing queue is looked up first, because a limit or a dead-letter rule could refuse the creation before its name is checked.
	existing, err := c.Backend().FindQueue(ctx, target)
	if errors.Is(err, api.ErrQueueNotExist) {
		settings.SQS.Stored = c.withDefaultEncryption(ctx, settings.SQS.Stored)
		_, err = c.Backend().CreateQueue(ctx, target, settings)
		if errors.Is(err, api.ErrQueueExists) { // a concurrent request has created it, or another account shares a queue under the name
			existing, _ = c.Backend().FindQueue(ctx, target)
		}
	}
	if existing != nil && len(in.Attributes) > 0 { // the result of the comparison reveals the queue's attributes
		if _, denied := c.Backend().Authorize(&c.Caller, frontend.GetQueueAttributes, in.QueueName, ""); denied != nil {
			return denied
		}
	}
	if existing != nil {
		err = change.conflictWith(existing, in.QueueName)
	}
	c.Result = &urlResult{c.url(c.ownAddress(in.QueueName))}
	return asAttributeError(err)
}

type getQueueURLInput struct {
	QueueName string
	Owner     string `json:"QueueOwnerAWSAccountId" query:"QueueOwnerAWSAccountId"`
}

func (c call) getQueueURL(_ context.Context, in *getQueueURLInput) error {
	if in.QueueName == "" {
		return missing("QueueName")
	}
	q, err := c.findQueue(address{in.Owner, in.QueueName}, true)
	if err != nil {
		return err
	}
	c.Result = &urlResult{c.url(q.address)}
	return nil
}

// pageInput selects a page of a list.
type pageInput struct {
	MaxResults *int64
	NextToken  string
}

const maxPage = 1000

// page returns the URLs of a page of the queues, in the order of their names. The token names the last queue of the previous page, so
// that no queue is skipped or repeated when others are created or deleted. Without MaxResults there is no next page. list returns the
// sorted names, beginning at from.
func (c call) page(in pageInput, prefix string, list func(from string) (iter.Seq[string], error)) (urls []string, nextToken string, err error) {
	if err := inRange("MaxResults", in.MaxResults, api.Range{Min: 1, Max: maxPage}); err != nil {
		return nil, "", err
	}
	after, err := base64.RawURLEncoding.DecodeString(in.NextToken)
	if err != nil || in.NextToken != "" && !api.ValidQueueName(after) {
		return nil, "", invalidParameter.With("NextToken %s does not come from an earlier response.", awswire.Quote(in.NextToken))
	}
	names, err := list(max(prefix, string(after)+"\x00")) // the lowest text that follows after
	if err != nil {
		return nil, "", err
	}
	limit := maxPage
	if in.MaxResults != nil {
		limit = int(*in.MaxResults)
	}
	urls, last := []string{}, ""
	for name := range names {
		if !strings.HasPrefix(name, prefix) {
			break
		}
		if len(urls) == limit {
			if in.MaxResults != nil {
				nextToken = base64.RawURLEncoding.EncodeToString([]byte(last))
			}
			break
		}
		urls, last = append(urls, c.url(c.ownAddress(name))), name
	}
	return urls, nextToken, nil
}

type listQueuesInput struct {
	QueueNamePrefix string
	pageInput
}

func (c call) listQueues(ctx context.Context, in *listQueuesInput) error {
	account, err := c.Authorize(c.Backend(), "", "")
	if err != nil {
		return err
	}
	var result struct {
		QueueURLs []string `json:"QueueUrls,omitempty" query:"QueueUrl"`
		NextToken string   `json:",omitempty"`
	}
	c.Result = &result
	result.QueueURLs, result.NextToken, err = c.page(in.pageInput, in.QueueNamePrefix, func(from string) (iter.Seq[string], error) {
		return c.Backend().QueueNames(ctx, account, from)
	})
	return err
}

type listSourcesInput struct {
	queueInput
	pageInput
}

func (c call) listDeadLetterSourceQueues(ctx context.Context, in *listSourcesInput) error {
	q, err := c.queueAt(in.QueueURL)
	if err != nil {
		return err
	}
	_, sources, err := c.Backend().DeadLetterSources(ctx, q.target, "", 0, math.MaxInt)
	if err != nil {
		return err
	}
	var result struct {
		QueueURLs []string `json:"queueUrls" query:"QueueUrl"`
		NextToken string   `json:",omitempty"`
	}
	c.Result = &result
	result.QueueURLs, result.NextToken, err = c.page(in.pageInput, "", func(from string) (iter.Seq[string], error) {
		var names []string
		for _, source := range sources {
			if source.Name >= from {
				names = append(names, source.Name)
			}
		}
		slices.Sort(names)
		return slices.Values(names), nil
	})
	return err
}

func (c call) deleteQueue(ctx context.Context, in *queueInput) error {
	q, err := c.queueAt(in.QueueURL)
	if err != nil {
		return err
	}
	return c.Backend().ForceDeleteQueue(ctx, q.target)
}

func (c call) purgeQueue(in *queueInput) error {
	q, err := c.queueAt(in.QueueURL)
	if err != nil {
		return err
	}
	_, err = c.StartAndWait(c.Backend(), q.target, &api.Clear{})
	return err
}

type setAttributesInput struct {
	queueInput
	Attributes map[string]string `query:"Attribute,Name,Value"`
}

func (c call) setQueueAttributes(ctx context.Context, in *setAttributesInput) error {
	q, err := c.queueAt(in.QueueURL)
	if err != nil {
		return err
	}
	if len(in.Attributes) == 0 {
		return missing("Attribute.Name")
	}
	if q.Attributes.Groups.FIFO { // its attributes depend on each other, so a change that was just made at another node must be seen
		q.Queue, err = c.Backend().FindQueue(ctx, q.target)
		if err != nil {
			return err
		}
	} else if !q.Attributes.SQSExtensions && hasLongDelay(in.Attributes) {
		c.refresh(q)
	}
	change, err := c.readAttributes(ctx, in.Attributes, &q.Attributes)
	if err != nil {
		return err
	}
	var unbind frontend.Target
	if change.removeRedrivePolicy { // authorized first, so that a refusal changes nothing
		var denied *frontend.Denied
		unbind, denied = c.Backend().Authorize(&c.Caller, frontend.UnbindDeadLetterQueue, q.address.name, "")
		if denied != nil {
			return denied
		}
	}
	if change.QueueSettings != (api.QueueSettings{}) {
		if _, err := c.Backend().SetQueueAttributes(ctx, q.target, change.QueueSettings); err != nil {
			return asAttributeError(err)
		}
	}
	if !change.removeRedrivePolicy {
		return nil
	}
	err = c.Backend().UnbindDeadLetter(ctx, unbind)
	if errors.Is(err, api.ErrDeadLetterNotExist) { // the queue had no policy
		return nil
	}
	return err
}
