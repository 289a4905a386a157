package api

import (
	"slices"
	"strings"
)

// Problem is a reason why the messages of a topic do not reach a subscriber. Clients see the values.
type Problem string

// The problems of a subscription.
const (
	ProblemPaused        Problem = "paused"
	ProblemUnconfirmed   Problem = "unconfirmed"
	ProblemQueueMissing  Problem = "queue-missing"
	ProblemQueuePaused   Problem = "queue-paused"
	ProblemQueueBlocked  Problem = "queue-groups-blocked"
	ProblemBlocked       Problem = "delivery-blocked" // see PushStatus.Blocked
	ProblemEndpoint      Problem = "endpoint-failing"
	ProblemNoAgent       Problem = "no-agent"
	ProblemOldAgent      Problem = "agent-outdated" // it is connected, but lacks PushAttributes.AgentLevel
	ProblemGroupsBlocked Problem = "groups-blocked"
	ProblemBacklog       Problem = "backlog" // messages wait for another reason, such as a full queue or a rate limit
	ProblemFailed        Problem = "failed-messages"
	ProblemLost          Problem = "messages-lost"
)

// IsFailure reports whether the problem makes a subscription count as failing. The other problems may be intended.
func (p Problem) IsFailure() bool {
	switch p {
	case ProblemQueueMissing, ProblemBlocked, ProblemEndpoint, ProblemNoAgent, ProblemOldAgent, ProblemFailed, ProblemLost:
		return true
	}
	return false
}

// HasBacklog reports whether a message has waited for longer than LoadSpan, and so is not merely in transit.
func (l *Load) HasBacklog() bool { return l.Oldest > LoadSpan.Milliseconds() }

// HasStuckGroups reports whether groups are blocked by more than the normal processing of their first messages.
func (l *Load) HasStuckGroups() bool { return l.BlockedGroups > 0 && (l.Failing > 0 || l.HasBacklog()) }

// Problems judges a subscription for all lists and summaries. Causes precede their effects in the result. queue is the
// subscription's queue, or nil. agent is ProblemNoAgent or ProblemOldAgent if that is known to apply, and otherwise "".
func (s *Subscription) Problems(l *Load, queue *QueueLoad, agent Problem) (list []Problem) {
	add := func(p Problem, has bool) {
		if has {
			list = append(list, p)
		}
	}
	confirmation, active := s.SNS.Confirmation.State, !s.Push.Paused
	add(ProblemPaused, s.Push.Paused)
	add(ProblemUnconfirmed, confirmation == PendingConfirmation || confirmation == Unsubscribed)
	add(ProblemQueueMissing, s.Protocol == ProtocolQueue && queue == nil)
	if queue != nil && s.Account() == s.Owner { // the state of another account's queue is private
		add(ProblemQueuePaused, queue.Queue.Attributes.Paused)
		add(ProblemQueueBlocked, queue.HasStuckGroups())
	}
	add(ProblemBlocked, active && l.Blocked > 0)
	add(ProblemEndpoint, active && l.Blocked == 0 && l.Failing > 0)
	add(agent, active && agent != "")
	add(ProblemGroupsBlocked, l.HasStuckGroups())
	add(ProblemBacklog, len(list) == 0 && l.HasBacklog())
	add(ProblemFailed, l.FailedMessages > 0)
	add(ProblemLost, l.RecentlyLost > 0)
	return list
}

// AllProblems returns the distinct problems of the topic's subscriptions, sorted.
func (t *TopicLoad) AllProblems() (all []Problem) {
	for _, list := range t.Problems {
		all = append(all, list...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// IsGeneratedName reports whether a subscription's name has the form that cmq chooses for SNS clients.
func IsGeneratedName(name string) bool {
	digits, found := strings.CutPrefix(name, "sns-")
	return found && len(digits) == 24 && strings.Trim(digits, "0123456789abcdef") == ""
}
