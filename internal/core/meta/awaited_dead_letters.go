package meta

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// This file has the rules of api.AwaitedDeadLetter and api.PushAttributes.AwaitedDeadLetter.

// sourcesKey returns the key under which tables.sources lists q, or 0 if it does not.
func sourcesKey(q *api.Queue) api.QueueID {
	if name := q.Attributes.SQS.Awaited.Queue; name != "" {
		return awaitedKey(q.Owner, name)
	}
	return q.Attributes.DeadLetter.Queue
}

// usersKey is sourcesKey for a subscription and tables.deadLetterUsers.
func usersKey(sub *api.Subscription) api.QueueID {
	if name := sub.Push.AwaitedDeadLetter; name != "" {
		return awaitedKey(sub.Account(), name)
	}
	return sub.Push.DeadLetter
}

// awaitedKey returns the key in tables.sources for a dead-letter queue that does not exist. No queue has an id with the highest bit.
func awaitedKey(owner, name string) api.QueueID {
	sum := sha256.Sum256([]byte(nameKey(owner, name)))
	return api.QueueID(1<<63 | binary.BigEndian.Uint64(sum[:]))
}

// awaitDeadLetter removes the dead-letter policy of source, because its dead-letter queue is being deleted.
func (s *State) awaitDeadLetter(source, deleted *api.Queue) {
	a := source.Attributes
	if a.DeadLetter.LimitsReceives() && s.SharedLevel() >= featureAwaitedDeadLetter {
		a.SQS.Awaited = api.AwaitedDeadLetter{Queue: deleted.Name, MaxReceiveCount: a.DeadLetter.MaxReceiveCount}
	}
	a.DeadLetter = api.DeadLetterPolicy{}
	s.update(source, a)
}

// resolveAwaited is resolveDeadLetter for settings with AwaitDeadLetter. The result is as if the policy had been set first, and its queue
// had been created afterwards.
func (s *State) resolveAwaited(q *api.Queue, settings *api.QueueSettings) (api.QueueID, *api.Error) {
	d := settings.DeadLetter
	switch {
	case d.Policy != api.PolicyReceives || !api.ValidQueueName(d.Queue):
		return 0, api.ErrDeadLetterParams
	case api.FoldName(d.Queue) == api.FoldName(q.Name):
		return 0, api.ErrDeadLetterNest
	}
	fifo := *cmp.Or(settings.Groups.FIFO, &q.Attributes.Groups.FIFO)
	target := s.find(q.Owner, d.Queue)
	if target == nil || target.Attributes.Groups.FIFO != fifo || s.checkDeadLetterBinding(q, target, true) != nil {
		return 0, nil
	}
	return target.ID, nil
}

// bindAwaiting makes a new queue the dead-letter queue of the queues and subscriptions that await it, if a client could do so.
func (s *State) bindAwaiting(created *api.Queue) {
	ids, _ := sortedmap.Get(s.sources, awaitedKey(created.Owner, created.Name))
	for _, id := range ids {
		source := s.byID(id)
		awaited := source.Attributes.SQS.Awaited
		if s.find(source.Owner, awaited.Queue) != created || source.Attributes.Groups.FIFO != created.Attributes.Groups.FIFO {
			continue
		}
		a, err := s.applyQueueSettings(source, &api.QueueSettings{
			DeadLetter: &api.DeadLetterSettings{Queue: created.Name, Policy: api.PolicyReceives, MaxReceiveCount: int64(awaited.MaxReceiveCount)},
			SQS:        api.SQSSettings{UnrestrictedDeadLetter: true},
		})
		if err == nil {
			s.update(source, a)
		}
	}
	for _, old := range valuesByKey(s.deadLetterUsers, awaitedKey(created.Owner, created.Name), s.subscriptions) {
		topic, _ := sortedmap.Get(s.topics, old.Topic)
		sub, err := s.changeSubscription(topic, old, &api.SubscriptionSettings{DeadLetter: &old.Push.AwaitedDeadLetter})
		if err == nil {
			s.replaceSubscription(topic, old, sub)
		}
	}
}
