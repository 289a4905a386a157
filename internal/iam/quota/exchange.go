package quota

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// ReportTag marks the peer call in which a node reports the activity of accounts to every other node:
//
//	request:  u8 = 253, in place of the version byte of package route | Encode
//	response: empty
const ReportTag = 0xfd

// reportInterval is how often nodes exchange reports. Between reports, each node keeps its previous share of a quota.
const reportInterval = clock.WakeInterval

// backlogInterval is how often CountBacklogs runs.
const backlogInterval = 2 * time.Second

// backlogTimeout limits the time for counting the messages of all accounts.
const backlogTimeout = 10 * time.Second

// Table is the part of the metadata that holds the quotas.
type Table interface {
	// Permissions returns a revision that changes whenever an account changes.
	Permissions() uint64
	Accounts() []*api.Account
}

// Network sends calls to the other nodes.
type Network interface {
	Peers() []api.NodeID
	Start(node api.NodeID, payload []byte, done func([]byte, error), late func([]byte)) api.Pending
}

// Exchange keeps the Limiter of a node up to date with the quotas in the metadata, the activity on other nodes and the backlogs of
// the accounts. Set all fields before the first call.
type Exchange struct {
	Limiter *Limiter
	Table   func() Table // returns the current metadata
	Network Network
	Clock   clock.Clock

	// StoredMessages counts the messages in each account's queues and subscriptions. An incomplete count may be too low. It is also
	// called without accounts, so that it can release what it remembers.
	StoredMessages func(ctx context.Context, accounts []string) (messages map[string]int64, incomplete map[string]bool)
	// DisksFull reports whether clients of this node may be refused for lack of disk space. StoredMessages then counts
	// the accounts without a quota too, so that the refusals can name their failed messages.
	DisksFull func() bool

	// countedAt has, for each account of the last count, the monotonic time at which its last complete count began.
	countedAt atomic.Pointer[map[string]time.Duration]
}

// Run applies the accounts' quotas from the metadata, and reports the accounts' activity on this node to all peers.
func (e *Exchange) Run(ctx context.Context) {
	for permissions := uint64(0); ctx.Err() == nil; {
		clock.Wait(ctx, e.Clock, clock.Align(e.Clock, reportInterval), nil)
		if table := e.Table(); table.Permissions() != permissions {
			permissions = table.Permissions()
			quotas := make(map[string]*api.AccountQuotas)
			for _, a := range table.Accounts() {
				quotas[a.Number] = &a.Quotas
			}
			e.Limiter.Set(quotas)
		}
		report := e.Limiter.CollectUsage()
		if len(report) == 0 {
			continue
		}
		payload := Encode([]byte{ReportTag}, report)
		for _, to := range e.Network.Peers() {
			// If a report is lost, that peer never counts these requests; only the number of connections is sent again.
			e.Network.Start(to, payload, func([]byte, error) {}, nil)
		}
	}
}

// CountBacklogs periodically counts the stored messages of each account that has a backlog quota.
func (e *Exchange) CountBacklogs(ctx context.Context) {
	for ctx.Err() == nil {
		clock.Wait(ctx, e.Clock, clock.Align(e.Clock, backlogInterval), nil)
		var accounts, limited []string
		all := e.DisksFull()
		for _, a := range e.Table().Accounts() {
			if a.Quotas.Backlog > 0 {
				limited = append(limited, a.Number)
			}
			if a.Quotas.Backlog > 0 || all {
				accounts = append(accounts, a.Number)
			}
		}
		ctx, cancel := clock.WithTimeout(ctx, e.Clock, backlogTimeout)
		began := e.Clock.Mono()
		counts, incomplete := e.StoredMessages(ctx, accounts)
		countedAt := make(map[string]time.Duration, len(limited))
		for _, account := range limited {
			messages := counts[account]
			countedAt[account] = began
			if incomplete[account] {
				countedAt[account], _ = e.lastCompleteCount(account)
				messages = max(messages, e.Limiter.Backlog(account))
			}
			e.Limiter.SetBacklog(account, messages)
		}
		e.countedAt.Store(&countedAt)
		cancel()
	}
}

// LastCount returns the stored messages of an account with a backlog quota. The count is as old as age, so it may lack
// newer messages. counted is false until CountBacklogs has seen the quota.
func (e *Exchange) LastCount(account string) (messages int64, age time.Duration, counted bool) {
	began, counted := e.lastCompleteCount(account) // first, so that messages is at least as new
	return e.Limiter.Backlog(account), e.Clock.Mono() - began, counted
}

func (e *Exchange) lastCompleteCount(account string) (began time.Duration, counted bool) {
	if all := e.countedAt.Load(); all != nil {
		began, counted = (*all)[account]
	}
	return began, counted
}

// ReceiveReport handles the report from a peer's Run.
func (e *Exchange) ReceiveReport(from api.NodeID, report []byte, reply func([]byte, error) bool) api.Pending {
	list, err := Decode(report)
	if err == nil {
		e.Limiter.MergeUsage(from, list)
	}
	reply(nil, err)
	return api.Answered{}
}
