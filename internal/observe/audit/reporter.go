// Package audit submits a node's audit notes to the controller, which appends them to the audit log. The front ends collect the notes in
// a frontend.AuditBuffer, and package node runs one Reporter.
package audit

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// reportInterval is how often a node reports the requests that it has rejected, and the audited message requests that it has
// served. Identical requests within an interval become one record.
const reportInterval = 10 * time.Second

// offlineRetryInterval is short, so that a restore or a recovery is recorded as soon as set 0 has a leader.
const offlineRetryInterval = time.Second

// maxNotesPerCommand is chosen so that the notes fit into one command, even with the longest names.
const maxNotesPerCommand = 250

// submitTimeout limits the time for submitting the notes of one interval.
const submitTimeout = 10 * time.Second

// Meta is the part of the metadata service that a Reporter uses.
type Meta interface {
	Table() *meta.Table
	RecordRequests(ctx context.Context, notes []api.AuditCount) error
}

// Reporter submits the audit notes of one node. Set all fields before the first call.
type Reporter struct {
	Meta     Meta
	Drain    func() []api.AuditCount // removes and returns the notes that were collected since the last call
	Identity *datadir.IdentityStore
	Clock    clock.Clock
}

// Run periodically submits the node's audit notes to the controller, and retries after a failure. A node that stops or
// crashes loses the notes of its last seconds.
func (r *Reporter) Run(ctx context.Context) {
	var list []api.AuditCount
	for ctx.Err() == nil {
		pause := reportInterval
		if !r.submitOfflineActions(ctx) {
			pause = offlineRetryInterval
		}
		clock.Wait(ctx, r.Clock, pause, nil)
		if len(list) == 0 {
			list = r.Drain()
		}
		list = r.Submit(ctx, list)
	}
}

// submitOfflineActions records the restore or the recovery of the node's data directory, and reports whether none is left. If the node
// crashes before it has updated the directory, the record is written twice.
func (r *Reporter) submitOfflineActions(ctx context.Context) (done bool) {
	var list []api.AuditCount
	for _, a := range r.Identity.Load().Unaudited {
		list = append(list, api.AuditCount{Action: a.Action, On: a.On})
	}
	if len(list) == 0 {
		return true
	}
	if len(r.Submit(ctx, list)) > 0 {
		return false
	}
	// If the directory cannot be written now, a later call repeats the record. That is better than a record every second.
	_ = r.Identity.Update(func(id *datadir.Identity) bool {
		id.Unaudited = nil
		return true
	})
	return true
}

// Submit submits notes in batches, and returns those that could not be submitted.
func (r *Reporter) Submit(ctx context.Context, list []api.AuditCount) (left []api.AuditCount) {
	ctx, cancel := clock.WithTimeout(ctx, r.Clock, submitTimeout)
	defer cancel()
	for len(list) > 0 {
		batch := list[:min(len(list), maxNotesPerCommand)]
		if r.Meta.RecordRequests(ctx, batch) != nil {
			break
		}
		list = list[len(batch):]
	}
	return list
}

// AuditedAccounts returns the accounts whose message requests are audited.
func AuditedAccounts(table *meta.Table) (accounts []string) {
	for _, a := range table.Accounts() {
		if a.AuditsMessages {
			accounts = append(accounts, a.Number)
		}
	}
	return accounts
}
