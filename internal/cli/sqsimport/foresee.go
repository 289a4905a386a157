package sqsimport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

// Limits are the maximum numbers of queues, topics and messages of the destination's account, and of subscriptions of a topic. 0 means
// unknown or unlimited.
type Limits struct {
	MaxQueues, MaxTopics, MaxSubscriptions int
	MaxMessages, StoredMessages            int64
}

// namespace has the names of the queues or topics that the destination would have. cmq ignores the case of names.
type namespace struct {
	kind  string
	limit int
	names map[string]string // by their lower case
}

// newNamespace takes the result of listing URLs or ARNs. A refusal is no error, because the key need not have the permission to list.
func newNamespace(kind string, limit int, listed []string, err error) (*namespace, error) {
	n := &namespace{kind, limit, make(map[string]string)}
	for _, address := range listed {
		name := address[strings.LastIndexAny(address, "/:")+1:]
		n.names[strings.ToLower(name)] = name
	}
	if stopsImport(err) {
		return nil, err
	}
	return n, nil
}

func (n *namespace) reserve(name string) error {
	if other := n.names[strings.ToLower(name)]; other != "" {
		return fmt.Errorf("its name differs only in case from that of the %s %s, and cmq ignores the case of names", n.kind, other)
	}
	if n.limit > 0 && len(n.names) >= n.limit {
		return fmt.Errorf("the account in cmq may have only %d %ss; ask an operator to raise the limit with: cmq account limit --max-%[2]ss", n.limit, n.kind)
	}
	n.names[strings.ToLower(name)] = name
	return nil
}

// foreseeCreate returns why cmq would refuse to create a queue or a topic, or reserves its name.
func (p *Plan) foreseeCreate(ctx context.Context, names *namespace, name string, tags map[string]string) error {
	if p.config.CheckCreate != nil {
		if err := p.config.CheckCreate(ctx, names.kind, name, tags); err != nil {
			return err
		}
	}
	return names.reserve(name)
}

// foreseeQueues skips the queues that cmq would refuse to create, and prevents the drain of those whose messages it would refuse.
func (p *Plan) foreseeQueues(ctx context.Context) error {
	listed, err := p.config.Destination.ListQueues(ctx, "")
	names, err := newNamespace("queue", p.config.Limits.MaxQueues, listed, err)
	if err != nil {
		return err
	}
	for _, q := range p.queues {
		if q.Definition == Skipped {
			continue
		}
		err := p.checkDeadLetterQueue(q.deadLetterQueue)
		if err == nil {
			err = p.checkTLS(q)
		}
		if err == nil && q.Definition == Missing {
			err = p.foreseeCreate(ctx, names, q.Name, q.tags)
		}
		if err := skip(&q.Definition, &q.Error, err); err != nil {
			return err
		}
	}
	err = forEach(ctx, p.queues, func(ctx context.Context, q *queue) error {
		if !q.draining() {
			return ctx.Err()
		}
		return record(&q.Error, p.checkDrain(ctx, q))
	})
	p.foreseeMessageQuota()
	return err
}

// foreseeMessageQuota prevents the drain of the queues whose messages do not fit into the account beside those of the earlier queues.
func (p *Plan) foreseeMessageQuota() {
	limits := p.config.Limits
	if limits.MaxMessages == 0 || p.config.Follow { // consumers make room while a relay waits
		return
	}
	room := max(0, limits.MaxMessages-limits.StoredMessages)
	for _, q := range p.queues {
		switch waiting := q.Remaining.Total(); {
		case !q.draining():
		case waiting <= room:
			room -= waiting
		default:
			q.Error = fmt.Sprintf("the source has about %d messages, and the account's quota of %d messages in cmq leaves room for %d; "+
				"ask an operator to raise it with cmq account limit --max-messages, or give --follow and start the consumers",
				waiting, limits.MaxMessages, room)
		}
	}
}

const needsTLS = "its Policy requires TLS, so cmq refuses its messages at the endpoint "

// plaintextEndpoint returns an endpoint of the destination that has no TLS, or "".
func (p *Plan) plaintextEndpoint() string {
	for _, endpoint := range p.config.Destination.Endpoints() {
		if strings.HasPrefix(endpoint, "http:") {
			return endpoint
		}
	}
	return ""
}

func (p *Plan) checkTLS(q *queue) error {
	endpoint := p.plaintextEndpoint()
	existingRequires, _ := p.requiresTLS(&queueKind, q.destination.attributes[policyAttribute])
	switch {
	case endpoint == "" || !q.requiresTLS && !existingRequires:
	case !q.Drain:
		q.notef("%s", needsTLS+endpoint)
	case existingRequires:
		return errors.New(needsTLS + endpoint + "; give an https:// endpoint, or remove the Policy in cmq and give --skip-attribute Policy")
	default:
		return errors.New(needsTLS + endpoint + "; give an https:// endpoint, or --skip-attribute Policy")
	}
	return nil
}

// checkDrain returns an error if the messages of a queue could be received, but not stored or deleted.
func (p *Plan) checkDrain(ctx context.Context, q *queue) error {
	if err := p.config.Source.CheckPermission(ctx, "DeleteMessageBatch", q.source.url); err != nil {
		return err
	}
	if q.Definition != Exists {
		return p.checkSizes(q, q.attributes)
	}
	if err := p.config.Destination.CheckPermission(ctx, "SendMessageBatch", q.destination.url); err != nil {
		return err
	}
	if waiting := q.Remaining.Total(); waiting > 0 && !p.config.Follow { // consumers make room while a relay waits
		if room, known := p.config.Room(ctx, q.Name); known && room < waiting {
			return fmt.Errorf("the source has about %d messages, and the queue in cmq has room for %d; raise its maxMsgHeapNum", waiting, room)
		}
	}
	return p.checkSizes(q, q.destination.attributes)
}

// checkSizes compares the largest possible message of a queue with the limit in these attributes of the destination.
func (p *Plan) checkSizes(q *queue, destination map[string]string) error {
	largest := 0
	for _, other := range p.queues { // a dead letter may exceed the limit of its dead-letter queue
		if other == q || other.deadLetterQueue == q.Name {
			size, _ := strconv.Atoi(other.source.attributes[sizeAttribute])
			largest = max(largest, size)
		}
	}
	accepted, err := strconv.Atoi(destination[sizeAttribute])
	if err != nil || largest <= accepted {
		return nil
	}
	problem := fmt.Sprintf("its messages may have %d bytes, and the queue in cmq accepts %d", largest, accepted)
	if q.source.attributes[redriveAttribute] != "" && !p.config.Follow { // a relay keeps such messages in flight
		return fmt.Errorf("%s, so the import could dead-letter them at the source; raise the limit with cmq queue set %s --max-size %d, "+
			"and give --skip-attribute %s", problem, q.Name, largest, sizeAttribute)
	}
	q.notef("%s; larger messages stay at the source", problem)
	return nil
}

// safeReceiveCount allows for a receive by a consumer that was stopped, one before a crash of the import, and one after.
const safeReceiveCount = 3

// receiveCountWarning returns "" unless a crash of the import could dead-letter messages of the queue at the source.
func (q *queue) receiveCountWarning() string {
	var policy redrivePolicy
	if !q.selected || json.Unmarshal([]byte(q.source.attributes[redriveAttribute]), &policy) != nil {
		return ""
	}
	receives, err := policy.Receives.Int64()
	if err != nil || receives >= safeReceiveCount {
		return ""
	}
	return fmt.Sprintf("%s has the maxReceiveCount %d at the source, so killing the import, or stopping it while cmq "+
		"accepts no messages, can dead-letter messages there; once cmq has the queue, raise the count at the source "+
		"to %d or more, and give --messages-only", q.Name, receives, safeReceiveCount)
}

// foreseeTopics compares the topics with the destination, and skips the topics and subscriptions that cmq would refuse to create.
func (p *Plan) foreseeTopics(ctx context.Context) error {
	if len(p.topics) == 0 {
		return nil
	}
	listed, err := p.config.Destination.ListTopics(ctx)
	names, err := newNamespace("topic", p.config.Limits.MaxTopics, listed, err)
	if err != nil {
		return err
	}
	for _, t := range p.topics {
		var existing int
		var err error
		if t.Definition != Skipped {
			existing, err = p.compareTopic(ctx, t)
		}
		if err == nil && t.Definition == Missing {
			err = p.foreseeCreate(ctx, names, t.Name, t.tags)
		}
		if err := skip(&t.Definition, &t.Error, err); err != nil {
			return err
		}
		if endpoint := p.plaintextEndpoint(); t.requiresTLS && endpoint != "" {
			t.notef("%s", needsTLS+endpoint)
		}
		p.foreseeSubscriptions(ctx, t, existing)
	}
	return nil
}

func (p *Plan) foreseeSubscriptions(ctx context.Context, t *topic, count int) {
	limit := p.config.Limits.MaxSubscriptions
	for _, s := range t.subscriptions {
		if s.Definition != Missing {
			continue
		}
		err := p.checkParts(t, s)
		if err == nil && p.config.CheckSubscribe != nil {
			err = p.config.CheckSubscribe(ctx, t.Name, s.queue, s.deadLetterQueue)
		}
		if err == nil && limit > 0 && count >= limit {
			err = fmt.Errorf("a topic in cmq may have only %d subscriptions; ask an operator to raise the setting limits.subscriptions_per_topic", limit)
		}
		if err != nil {
			s.Definition, s.Error = Skipped, err.Error()
			continue
		}
		count++
		if slices.Contains(confirmedProtocols, s.Protocol) {
			s.notef(awaitsConfirmation)
		}
	}
}

// stopsImport reports whether an error concerns more than one queue, topic or subscription.
func stopsImport(err error) bool {
	return sqsclient.IsUnavailable(err) || errors.Is(err, context.Canceled)
}

// record stores an error in the field of a report. It returns the error if the whole import must stop.
func record(field *string, err error) error {
	if err != nil && err != context.Canceled { // a wrapped cancellation has details, such as messages that were not deleted
		*field = err.Error()
	}
	if stopsImport(err) {
		return err
	}
	return nil
}

// skip is record for an error that prevents the copy of a definition.
func skip(definition, field *string, err error) error {
	if err != nil {
		*definition = Skipped
	}
	return record(field, err)
}
