package api

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// This file decides which values of settings have no effect. The front ends refuse a request that adds one, the doctor
// lists the stored ones, and an export omits them. The state machines must not call it: older logs have such values,
// and must replay to the same state.

// Ineffective is the value of a setting that has no effect in its queue or subscription.
type Ineffective struct {
	Name, Flag string // as in Setting
	Cause      Phrase

	// Tolerated is set if Tencent's clients send the value without being asked, so that the APIs must accept it.
	Tolerated bool
	// Stored is set if a change does not give the value, but takes its effect away.
	Stored bool
}

// Refusal returns the error for a request that would add the value. It names no flag, because clients of the APIs
// and the console get it too.
func (v *Ineffective) Refusal() *Error {
	if v.Stored {
		return ErrUnsupported("the stored %s would lose its effect, because %s; remove it in the same change",
			v.Name, v.Cause)
	}
	return ErrUnsupported("%s would have no effect, because %s", v.Name, v.Cause)
}

// Reset returns the value of the flag that removes the setting.
func (v *Ineffective) Reset() string { return resetValues[v.Name] }

// resetValues has the result of Reset by the name of the setting, unless it is empty.
var resetValues = map[string]string{
	"bindingKey":                 "''",
	"rateLimit":                  "0",
	"concurrency":                "0",
	"pacing":                     "adaptive",
	"ordered":                    "false",
	"notifyStrategy":             "exponential",
	"deadLetterQueueName":        "''",
	"awaitedDeadLetterQueueName": "''",
	"pushSecret":                 "''",
	"ca":                         "''",
	"notifyContentFormat":        "simplified",
	"maxRetryDelaySeconds":       "0s",
	"maxDedupIds":                "0",
	"dedupIdOptional":            "false",
	"maxGroups":                  "0",
	"firstQueryInterval":         "5s",
	"maxQueryCount":              "15",
}

var (
	causeByTags = Fixed("the topic filters by tags; use a tag or a filter policy, or a topic that filters by keys")
	causeByKeys = Fixed("the topic filters by keys; use a key or a filter policy")
	causeSpeed  = Fixed("a queue gets its messages at full speed; limit its consumers instead")
	causeOrder  = Fixed("a queue always gets its messages in order; for consumers to keep it, use a FIFO queue")
	causeRetry  = Fixed("a delivery to a queue is retried until the topic's retention ends")
	causeNoURL  = Fixed("only a push to a URL is signed")
	causeNoTLS  = Fixed("the endpoint is not an https URL")
	causeSerial = Fixed("an ordered subscription, or one with the strategy backoff, delivers one message at a time")
	causeOwnDLQ = Fixed("it is the subscribed queue, which has not accepted these messages; choose another queue")

	causePlainBody = Fixed("queues, mail and SMS get the plain body, or a format of SNS")
	causeFunction  = Fixed("a function gets a CloudEvent, or the format scf")
	causeSNSFormat = Fixed("the subscription keeps a format of SNS; choose sns or sns-raw")
	causeSNSDelay  = Fixed("the formats sns and sns-raw always use the queue's delay")

	causeNoRetryDelay   = Fixed("the queue has no retry delay")
	causeNoDedupWindow  = Fixed("the queue has no deduplication window")
	causeNotFIFO        = Fixed("only a FIFO queue requires deduplication ids")
	causeOneOrder       = Fixed("a queue with one message in flight keeps one order for all groups")
	causeNoTransactions = Fixed("the queue is not transactional")
)

// ineffectiveList collects the results of the rules.
type ineffectiveList []Ineffective

func (l *ineffectiveList) addIf(applies bool, name string, cause Phrase) {
	if applies {
		*l = append(*l, Ineffective{Name: name, Cause: cause})
	}
}

func (l *ineffectiveList) tolerateIf(applies bool, name string, cause Phrase) {
	if applies {
		*l = append(*l, Ineffective{Name: name, Cause: cause, Tolerated: true})
	}
}

// withFlags completes the list. It builds the table only if the list is not empty.
func (l ineffectiveList) withFlags(table func() SettingTable) []Ineffective {
	if len(l) == 0 {
		return nil
	}
	rows := table()
	for i := range l {
		l[i].Flag = rows.Find(l[i].Name).Flag
	}
	return l
}

// Ineffective returns the subscription's values without effect. filter is that of its topic, or 0 if it is unknown.
// Push.DeadLetterName must be set. The endpoint may be encrypted; its scheme then counts as https.
func (s *Subscription) Ineffective(filter FilterType) []Ineffective {
	var l ineffectiveList
	p, toQueue, toURL := &s.Push, s.Protocol == ProtocolQueue, s.Protocol.SupportsAgents()
	l.addIf(filter == FilterTags && len(s.Keys) > 0, "bindingKey", causeByTags)
	// Without a key, the published error ErrBindingKey applies.
	l.addIf(filter == FilterKeys && len(s.Tags) > 0 && len(s.Keys) > 0, "filterTag", causeByKeys)

	l.addIf(toQueue && p.Rate > 0, "rateLimit", causeSpeed)
	l.addIf(toQueue && p.Concurrency > 0, "concurrency", causeSpeed)
	l.addIf(toQueue && p.FixedPacing, "pacing", causeSpeed)
	l.addIf(toQueue && p.Ordered, "ordered", causeOrder)
	l.tolerateIf(toQueue && s.Strategy == BackoffRetry, "notifyStrategy", causeRetry)
	l.addIf(s.deliversToQueue(p.DeadLetterName), "deadLetterQueueName", causeOwnDLQ)
	l.addIf(s.deliversToQueue(p.AwaitedDeadLetter), "awaitedDeadLetterQueueName", causeOwnDLQ)

	l.addIf(!toQueue && s.InOrder() && p.Concurrency > 1, "concurrency", causeSerial)
	l.addIf(!toURL && p.Secret != "", "pushSecret", causeNoURL)
	scheme, _, _ := splitURL(s.Endpoint)
	l.addIf(p.CA != "" && (!toURL || strings.EqualFold(scheme, "http")), "ca", causeNoTLS)

	const format = "notifyContentFormat"
	l.addIf(!toURL && s.Format == FormatCloudEvents, format, causePlainBody)
	l.tolerateIf(!toURL && s.Format == FormatJSON, format, causePlainBody)
	l.tolerateIf(s.Protocol == ProtocolFunction && s.Format == FormatJSON, format, causeFunction)
	return l.withFlags(s.table)
}

func (s *Subscription) deliversToQueue(name string) bool {
	return s.Protocol == ProtocolQueue && name != "" && FoldName(name) == FoldName(s.QueueName())
}

func (s *Subscription) table() SettingTable {
	return SubscriptionTable(new(SubscriptionSettings), s, new(Limits))
}

// Result returns the subscription old after the change, with Push.DeadLetterName but without the settings of SNS. old
// is nil for a new subscription. Unlike Apply, it keeps a format that a queue does not get.
func (s *SubscriptionSettings) Result(old *Subscription) *Subscription {
	changed := &Subscription{Strategy: ExponentialRetry}
	if old != nil {
		*changed = *old
	}
	s.Apply(changed, 0)
	changed.Format = cmp.Or(changed.Format, changed.Protocol.DefaultFormat())
	set(&changed.Format, s.Format)
	set(&changed.Push.DeadLetterName, s.DeadLetter)
	if changed.Push.AwaitedDeadLetter != "" {
		changed.Push.DeadLetterName = ""
	}
	return changed
}

// Ineffective returns the values without effect that the change adds to old, which is nil for a new subscription. So a
// request may repeat a stored value. For filter, see Subscription.Ineffective.
func (s *SubscriptionSettings) Ineffective(old *Subscription, filter FilterType) []Ineffective {
	changed, stored := s.Result(old), cmp.Or(old, new(Subscription))
	list, had := ineffectiveList(changed.Ineffective(filter)), stored.Ineffective(filter)
	if changed.Protocol == ProtocolQueue { // neither of these requests is stored
		keepsSNS := stored.Format.OfSNS() && changed.Format == FormatSimplified
		list.tolerateIf(keepsSNS, "notifyContentFormat", causeSNSFormat)
		list.addIf(changed.Format.OfSNS() && s.QueueDelay != nil && !*s.QueueDelay, "queueDelay", causeSNSDelay)
	}
	if len(list) == 0 {
		return nil
	}
	before, after, given := stored.table(), changed.table(), s.Table()
	list = slices.DeleteFunc(list, func(v Ineffective) bool {
		isKnown := slices.ContainsFunc(had, func(h Ineffective) bool { return h.Name == v.Name })
		return isKnown && reflect.DeepEqual(before.Find(v.Name).Value, after.Find(v.Name).Value)
	})
	for i := range list {
		list[i].Stored = !given.Find(list[i].Name).IsGiven()
	}
	return list.withFlags(s.Table)
}

// Ineffective returns the queue's values without effect. Most of them tune a feature that is off.
func (a *QueueAttributes) Ineffective() []Ineffective {
	var l ineffectiveList
	l.addIf(a.Backoff.MaxDelay > 0 && a.Backoff.Delay == 0, "maxRetryDelaySeconds", causeNoRetryDelay)
	l.addIf(a.Dedup.MaxIDs > 0 && a.Dedup.Window == 0, "maxDedupIds", causeNoDedupWindow)
	l.addIf(a.DedupIDOptional && !a.Groups.FIFO, "dedupIdOptional", causeNotFIFO)
	l.addIf(a.Groups.MaxGroups > 0 && a.MaxInFlight == 1 && !a.Groups.FIFO, "maxGroups", causeOneOrder)
	if t, usual := a.Transaction, DefaultQueueAttributes().Transaction; !t.On {
		l.tolerateIf(t.FirstQueryInterval != usual.FirstQueryInterval, "firstQueryInterval", causeNoTransactions)
		l.tolerateIf(t.MaxQueryCount != usual.MaxQueryCount, "maxQueryCount", causeNoTransactions)
	}
	return l.withFlags(a.Table)
}

// Result returns the attributes of the named queue after the change, without its compound settings and maps. old is nil
// for a new queue.
func (s QueueSettings) Result(name string, old *QueueAttributes) *QueueAttributes {
	changed := DefaultQueueAttributes()
	changed.Groups.FIFO = HasFIFOSuffix(name)
	set(&changed, old)
	s.KeepDeduplication(name, old == nil)
	QueueTable(&s, &changed, new(Limits)).Apply()
	return &changed
}

// Ineffective returns the values without effect that the change gives to the named queue. For old, see Result. A change
// may repeat a stored value, and may turn a feature off without removing the values that tune it.
func (s *QueueSettings) Ineffective(name string, old *QueueAttributes) []Ineffective {
	changed := s.Result(name, old)
	return slices.DeleteFunc(changed.Ineffective(), func(v Ineffective) bool {
		return old != nil && old.Table().Find(v.Name).Number() == changed.Table().Find(v.Name).Number()
	})
}
