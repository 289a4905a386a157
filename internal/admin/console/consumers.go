package console

import (
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// consumersPage shows which consumers hold the in-flight messages of a queue.
type consumersPage struct {
	Load      *api.QueueLoad
	Consumers []*consumer // the consumer that has held a message longest comes first
	Held      []inFlightMessage
	Next      string
	Retrying  bool // some in-flight messages are not in Held, because they only wait for a retry
}

// inFlightMessage is a locked message with its receiver. By and Since are zero if the message has no trace.
type inFlightMessage struct {
	peekedMessage
	By    api.CallerInfo
	Since time.Time
}

// consumer is one access key at one client address.
type consumer struct {
	api.CallerInfo
	Holds int
	Again int       // how many of the held messages were delivered before
	Since time.Time // when the consumer received the message that it has held longest
}

func (v *pageRequest) consumers(q *queueHead) error {
	from, _ := v.position() // without a valid position, start at the head
	retrying := false
	f, err := v.scan(q.Name, api.Peek{State: api.StateLocked, From: from}, pageSize, func(m *peekedMessage) bool {
		retrying = retrying || m.Retrying
		return !m.Retrying
	})
	if err != nil {
		return err
	}
	data := &consumersPage{Load: v.load(q), Next: f.Next, Retrying: retrying}
	begun := clock.Instant(v.config.Clock)
	for _, m := range f.Messages {
		item := inFlightMessage{peekedMessage: m}
		if clock.Since(v.config.Clock, begun) < callTimeout {
			item.By, item.Since = v.lastReceiver(&m)
		}
		data.Held = append(data.Held, item)
	}
	data.Consumers = consumersOf(data.Held)
	v.Commands = []string{"cmq queue peek " + q.Name + " --state in-flight", "cmq trace ID"}
	return v.renderPage("consumers", q.Name, data)
}

// lastReceiver returns the client that received a message last, and the time of that receive.
func (v *pageRequest) lastReceiver(m *peekedMessage) (api.CallerInfo, time.Time) {
	if t, err := v.trace(m.UUID(m.salt)); err == nil {
		for _, s := range slices.Backward(t.Steps) {
			if s.Kind == api.StepReceived && strings.EqualFold(s.At.Queue, m.Queue) {
				return s.By, time.UnixMilli(s.Time)
			}
		}
	}
	return api.CallerInfo{}, time.Time{}
}

func consumersOf(messages []inFlightMessage) (list []*consumer) {
	for _, m := range slices.SortedStableFunc(slices.Values(messages), func(a, b inFlightMessage) int { return a.Since.Compare(b.Since) }) {
		i := slices.IndexFunc(list, func(c *consumer) bool { return c.CallerInfo == m.By })
		if i < 0 {
			i, list = len(list), append(list, &consumer{CallerInfo: m.By, Since: m.Since})
		}
		list[i].Holds++
		if m.DequeueCount > 1 {
			list[i].Again++
		}
	}
	return list
}
