package importer

import (
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
)

// readDueTime keeps the due time of a message that was delayed when it was written out. In other states, nextVisible is
// the end of a lock, which a copy does not have.
func (m *inputMessage) readDueTime(values []fieldValue) {
	if m.hasDelay || !slices.Contains(values, fieldValue{peekStateField, client.StateDelayed}) {
		return
	}
	for _, v := range values {
		if v.field != nextVisibleField {
			continue
		}
		due, err := time.Parse(time.RFC3339, v.text)
		if err != nil { // a column of a foreign file may have this name
			m.warning = "nextVisible is not a time such as 2026-01-31T12:00:00Z, so the message is not delayed"
			continue
		}
		m.due = due
	}
}

// delayAt returns the delay for a request that is sent now.
func (m *inputMessage) delayAt(now func() time.Time) time.Duration {
	if m.due.IsZero() {
		return m.delay
	}
	longest := time.Duration(api.DefaultLimits().DelaySeconds.Max) * time.Second // the service rounds due times up
	return flagvalue.RoundUpToSecond(min(max(m.due.Sub(now()), 0), longest))
}

// undelayedSource rejects the messages that are not due yet, because a topic would deliver them at once.
type undelayedSource struct {
	messageSource
	now func() time.Time
}

func (u *undelayedSource) next() (inputMessage, error) {
	m, err := u.messageSource.next()
	if err == nil && !m.due.IsZero() && m.due.After(u.now()) {
		err = asBadMessage(fmt.Errorf("is delayed until %s, but messages of a topic cannot be delayed; send it to a queue, "+
			"or remove nextVisible to publish it now", m.due.Format(time.RFC3339)))
	}
	return m, err
}
