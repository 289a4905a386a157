package frontend

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// AuditBuffer collects audit records in memory until the node drains and stores them. It records refused requests, calls that manage
// a queue, and the message requests of watched accounts. Identical requests share one record with a count. The zero value is empty.
// Recording to a nil buffer does nothing.
type AuditBuffer struct {
	watched atomic.Pointer[map[string]bool] // accounts whose message requests are recorded; nil if there are none

	mu               sync.Mutex
	refused, allowed recordCounts
	byID             recordCounts // separate, so that changes of many messages displace no other record
}

// Limits on the number of distinct records. A client that tries many names cannot use more memory than this, and its refusals cannot
// displace the records of allowed requests.
const (
	maxRefusedRecords = 500
	maxAllowedRecords = 2000
	maxRecordsByID    = 2000 // further changes are recorded without their ids
)

// recordCounts counts identical requests.
type recordCounts struct {
	counts  map[api.AuditCount]uint64
	dropped uint64
}

func (t *recordCounts) add(record api.AuditCount, limit int) {
	if _, known := t.counts[record]; !known && len(t.counts) >= limit {
		t.dropped++
		return
	}
	if t.counts == nil {
		t.counts = make(map[api.AuditCount]uint64)
	}
	t.counts[record]++
}

// list returns the records in sorted order. If requests were dropped, it appends the record missing with their number.
func (t *recordCounts) list(missing api.AuditCount) (list []api.AuditCount) {
	for _, record := range slices.SortedFunc(maps.Keys(t.counts), api.AuditCount.Compare) {
		record.Times = t.counts[record]
		list = append(list, record)
	}
	missing.Times = t.dropped
	if t.dropped > 0 {
		list = append(list, missing)
	}
	return list
}

// Watch sets the accounts whose message requests are recorded. This covers the requests that these accounts make, and the requests
// that other accounts make to their queues and topics.
func (n *AuditBuffer) Watch(accounts []string) {
	if len(accounts) == 0 {
		n.watched.Store(nil)
		return
	}
	watched := make(map[string]bool, len(accounts))
	for _, a := range accounts {
		watched[a] = true
	}
	n.watched.Store(&watched)
}

// RecordRefusal records a refused request. It ignores the Times field of the record.
func (n *AuditBuffer) RecordRefusal(record api.AuditCount) {
	if n == nil {
		return
	}
	record.Times = 0
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refused.add(record, maxRefusedRecords)
}

// recordCall records a call to the backend if the call must be audited, and returns the callback to use instead of done. Calls that
// manage a queue (rewind, clear, jobs) are always recorded here, because they change no metadata and so leave no other audit record.
// recordCall runs for every message and must be cheap. ids are the messages that the request names, if the call lacks them.
func (n *AuditBuffer) recordCall(t *Target, call api.Call, done func(*api.Reply, error), ids ...api.MsgID) func(*api.Reply, error) {
	if n == nil {
		return done
	}
	watched := n.watched.Load()
	manages := permissions[t.action].Class() == policy.Manage
	if !manages && (watched == nil || !(*watched)[t.owner] && !(*watched)[t.caller.Principal.Account()]) {
		return done
	}
	if _, undoes := call.(*api.Release); undoes {
		return done // the server itself releases messages that did not reach the client
	}
	record := api.AuditCount{Actor: t.caller.actor(), Action: t.action.String(), On: t.resourceName()}
	if _, changesBacklog := call.(*api.ChangeFailed); changesBacklog || t.subscription == HistoryName {
		record.Subscription = t.subscription // On names only the topic
	}
	if manages {
		return n.recordOutcome(record, t.auditedMessages(slices.Concat(ids, idsNamedBy(call))), done)
	}
	if api.IsJoined(call) {
		return n.recordJoined(record, call, done)
	}
	n.RecordAllowed(record)
	return done
}

// recordJoined records each request of a joined call when the call completes. It skips the requests that the front end will retry
// separately, because the retry records them.
func (n *AuditBuffer) recordJoined(record api.AuditCount, call api.Call, done func(*api.Reply, error)) func(*api.Reply, error) {
	return func(reply *api.Reply, err error) {
		requests := api.RequestsIn(call)
		if call.Kind() == api.KindReceive || errors.Is(err, api.ErrMsgSize) {
			requests = len(reply.Deliveries())
		}
		for range requests {
			n.RecordAllowed(record)
		}
		done(reply, err)
	}
}

// recordOutcome records a call when it completes. A call with an unknown outcome may have taken effect, so it does not count as
// refused. A call that names messages gets a record for each.
func (n *AuditBuffer) recordOutcome(record api.AuditCount, messages []api.AuditedMessage, done func(*api.Reply, error)) func(*api.Reply, error) {
	return func(reply *api.Reply, err error) {
		var refusal *api.Error
		if errors.As(err, &refusal) && api.EffectOf(err) == api.EffectNone {
			record.Refusal = refusal.Text
		}
		switch recorded := n.recordByID(record, messages); {
		case recorded:
		case record.Refusal != "":
			n.RecordRefusal(record)
		default:
			n.RecordAllowed(record)
		}
		done(reply, err)
	}
}

// recordResend records the outcome of resending a dead letter, which has no permission of its own.
func (n *AuditBuffer) recordResend(t *Target, id api.MsgID, outcome error) {
	if n == nil {
		return
	}
	record := api.AuditCount{Actor: t.caller.actor(), Action: ResendMessage.String(), On: t.resourceName()}
	n.recordOutcome(record, t.auditedMessages([]api.MsgID{id}), func(*api.Reply, error) {})(nil, outcome)
}

// recordReplay records the outcome of a change of a replay, which changes no metadata. from is zero unless the replay
// starts.
func (n *AuditBuffer) recordReplay(t *Target, action string, from time.Time, outcome error) {
	if n == nil {
		return
	}
	record := api.AuditCount{
		Actor: t.caller.actor(), Action: action, On: t.resourceName(),
		Subscription: t.subscription,
	}
	if !from.IsZero() {
		record.ReplayFrom = from.UTC().Format(time.RFC3339Nano)
	}
	n.recordOutcome(record, nil, func(*api.Reply, error) {})(nil, outcome)
}

// recordResendToSubscription records the outcome of resending a message of a topic's history.
func (n *AuditBuffer) recordResendToSubscription(t *Target, id api.MsgID, outcome error) {
	if n == nil {
		return
	}
	record := api.AuditCount{
		Actor: t.caller.actor(), Action: "ResendToSubscription", On: t.resourceName(), Subscription: t.subscription,
	}
	n.recordOutcome(record, t.auditedMessages([]api.MsgID{id}), func(*api.Reply, error) {})(nil, outcome)
}

// recordByID adds a record for each message. It returns false if there is no message, or no room for all.
func (n *AuditBuffer) recordByID(record api.AuditCount, messages []api.AuditedMessage) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	limit := maxRecordsByID
	if record.Refusal != "" {
		limit = maxRefusedRecords
	}
	if len(messages) == 0 || len(n.byID.counts)+len(messages) > limit {
		return false
	}
	for _, m := range messages {
		record.AuditedMessage = m
		n.byID.add(record, limit)
	}
	return true
}

// idsNamedBy returns the ids by which a call selects the messages that it changes. The list may have zeros.
func idsNamedBy(call api.Call) []api.MsgID {
	switch c := call.(type) {
	case *api.Rewind:
		return []api.MsgID{c.ID}
	case *api.ChangeDelay:
		return []api.MsgID{c.ID}
	case *api.Job:
		if c.Spec != nil {
			return idsInFilter(&c.Spec.Filter)
		}
	}
	return nil
}

func idsInFilter(filter *api.Peek) []api.MsgID { return append([]api.MsgID{filter.ID}, filter.IDs...) }

// auditedMessages names messages of the target for audit records. It skips the id 0.
func (t *Target) auditedMessages(ids []api.MsgID) (list []api.AuditedMessage) {
	for _, id := range ids {
		if id != 0 {
			list = append(list, api.AuditedMessage{MsgID: id.String(), Subscription: t.subscription})
		}
	}
	return list
}

// RecordAllowed records a request that was allowed.
func (n *AuditBuffer) RecordAllowed(record api.AuditCount) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.allowed.add(record, maxAllowedRecords)
}

// resourceName names the resource in the same form as the audit records of metadata changes.
func (t *Target) resourceName() string {
	switch {
	case t.id != 0:
		return "subscription " + t.id.String()
	case permissions[t.action].Kind()&policy.Queue == 0:
		return "topic " + t.owner + "/" + t.name
	}
	return "queue " + t.owner + "/" + t.name
}

// Allowed returns the records of allowed requests, and keeps them.
func (n *AuditBuffer) Allowed() (list []api.AuditCount) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for record := range n.allowed.counts {
		list = append(list, record)
	}
	return list
}

// Drain returns all records and empties the buffer.
func (n *AuditBuffer) Drain() []api.AuditCount {
	n.mu.Lock()
	refused, passed, byID := n.refused, n.allowed, n.byID
	n.refused, n.allowed, n.byID = recordCounts{}, recordCounts{}, recordCounts{}
	n.mu.Unlock()
	return slices.Concat(refused.list(api.AuditCount{Refusal: "too many different refusals: these are missing"}),
		passed.list(api.AuditCount{On: "too many different requests: these are missing"}), byID.list(api.AuditCount{}))
}

// host returns a client's address without the port, which changes with each connection.
func host(client netip.AddrPort) string {
	if !client.IsValid() {
		return ""
	}
	return client.Addr().String()
}

// RecordAuthFailure records a request that was refused because its signature was invalid or missing.
func (n *AuditBuffer) RecordAuthFailure(from netip.AddrPort, key string, why *api.Error) {
	if why.Equal(api.ErrSignature) {
		why = api.ErrSignature // without the times, so that equal refusals share a record
	}
	n.RecordRefusal(api.AuditCount{Key: key[:min(len(key), api.MaxTemporaryID)], Address: host(from), Action: "Sign", Refusal: why.Text})
}
