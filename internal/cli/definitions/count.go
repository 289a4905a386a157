package definitions

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/client"
)

// countPatience is how long a preview waits for the next count. It keeps a preview usable while many queues are
// unreachable.
const countPatience = 5 * time.Second

// messageCount is the number of messages that a deletion would remove, by state. The states do not overlap.
type messageCount struct {
	Total      int64 `json:"total"`
	Waiting    int64 `json:"waiting"` // of a subscription, it includes the messages in flight and the delayed ones
	InFlight   int64 `json:"inFlight"`
	Delayed    int64 `json:"delayed"`
	Prepared   int64 `json:"prepared"`
	Failed     int64 `json:"failed"`
	Rewindable int64 `json:"rewindable"`
}

func (m *messageCount) add(other messageCount) {
	m.Waiting += other.Waiting
	m.InFlight += other.InFlight
	m.Delayed += other.Delayed
	m.Prepared += other.Prepared
	m.Failed += other.Failed
	m.Rewindable += other.Rewindable
	m.Total = m.Waiting + m.InFlight + m.Delayed + m.Prepared + m.Failed + m.Rewindable
}

// String returns a text such as "13 messages: 12 waiting, 1 failed".
func (m messageCount) String() string {
	var parts []string
	part := func(n int64, state string) {
		if n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, state))
		}
	}
	part(m.Waiting, "waiting")
	part(m.InFlight, "in flight")
	part(m.Delayed, "delayed")
	part(m.Prepared, "prepared")
	part(m.Failed, "failed")
	part(m.Rewindable, "kept for a rewind")
	switch m.Total {
	case 0:
		return "no messages"
	case 1:
		return "1 message: " + parts[0]
	}
	return fmt.Sprintf("%d messages: %s", m.Total, strings.Join(parts, ", "))
}

func countQueue(ctx context.Context, q *client.Queue) (messageCount, error) {
	at, err := q.Attributes(ctx)
	if err != nil {
		return messageCount{}, err
	}
	if at.PartialCounts {
		return messageCount{}, errors.New("a replica set of the queue has lost its majority")
	}
	return messageCount{
		Waiting: at.ActiveMsgNum, InFlight: at.InactiveMsgNum, Delayed: at.DelayMsgNum, Prepared: at.PreparedMsgNum,
		Rewindable: at.RewindMsgNum,
	}, nil
}

func countSubscription(ctx context.Context, t *client.Topic, name string) (messageCount, error) {
	at, err := t.Subscription(ctx, name)
	if err != nil {
		return messageCount{}, err
	}
	return messageCount{Waiting: at.MsgCount, Failed: at.FailedMessages}, nil
}

func countHistory(ctx context.Context, t *client.Topic) (messageCount, error) {
	at, err := t.Attributes(ctx)
	if err != nil {
		return messageCount{}, err
	}
	return messageCount{Rewindable: at.RewindMsgNum}, nil
}

// countMessages sets messages or uncounted in each step that deletes a queue, a subscription or a topic. A topic gets
// the sum of its rewind window and its subscriptions.
func (p *Plan) countMessages(ctx context.Context) error {
	patient, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(countPatience, cancel)
	defer stalled.Stop()
	var work errgroup.Group
	work.SetLimit(maxConcurrentRequests)
	topics := make(map[string]*planStep)
	for _, s := range p.steps() {
		if s.verb == "delete" && s.kind == "topic" {
			s.messages, topics[s.def.name] = new(messageCount), s
		}
		if s.count == nil {
			continue
		}
		work.Go(func() error {
			n, err := s.count(patient, p.config.Client)
			s.messages = nil
			switch {
			case err == nil:
				stalled.Reset(countPatience)
				s.messages = new(messageCount)
				s.messages.add(n)
			case patient.Err() != nil:
				s.uncounted = fmt.Sprintf("the cluster has given no count for %v", countPatience)
			default:
				s.uncounted, _, _ = strings.Cut(p.refusalText(s, err), "\n")
			}
			return nil
		})
	}
	work.Wait()
	for _, s := range p.steps() {
		switch topic := topics[s.topic]; {
		case topic == nil || topic.messages == nil:
		case s.messages == nil:
			topic.messages, topic.uncounted = nil, "those of subscription "+s.def.name+" are unknown"
		default:
			topic.messages.add(*s.messages)
		}
	}
	return ctx.Err()
}

// preview describes a step that has not run, with the messages that it would delete.
func (s *planStep) preview() string {
	switch {
	case s.uncounted != "":
		return fmt.Sprintf("%s (its messages cannot be counted: %s)", s, s.uncounted)
	case s.messages == nil:
		return s.String()
	case s.kind == "topic" && s.messages.Rewindable == 0:
		return fmt.Sprintf("%s (its subscriptions have %s)", s, s.messages)
	}
	return fmt.Sprintf("%s (%s)", s, s.messages)
}
