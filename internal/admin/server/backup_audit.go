package server

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

const (
	// backupAuditPeriod is how long one audit record covers the requests of a backup. The client chooses the backup's id, so an id that
	// is used again must get another record.
	backupAuditPeriod = 10 * time.Minute
	// maxAuditedBackups limits the memory of backupAudit. Forgetting a backup only repeats its record.
	maxAuditedBackups = 1000
)

// backupAudit writes an audit record before this node passes data to a backup, which can read every message of every account. It is
// safe for concurrent use.
type backupAudit struct {
	mu       sync.Mutex
	recorded map[api.AuditCount]time.Duration // by the monotonic clock
}

// record returns nil if the audit log has a recent record for the backup and the caller.
func (a *backupAudit) record(ctx context.Context, n *Node, backupID uint64) error {
	note := api.AuditCount{Actor: api.ActorOf(ctx), Action: "CreateBackup", On: fmt.Sprint("backup ", backupID)}
	note.Request = ""
	a.mu.Lock()
	at, known := a.recorded[withoutPort(note)]
	a.mu.Unlock()
	if known && n.Clock.Mono()-at < backupAuditPeriod {
		return nil
	}
	if err := n.Meta.RecordRequests(ctx, []api.AuditCount{note}); err != nil {
		return fmt.Errorf("the backup cannot be recorded in the audit log: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.recorded == nil || len(a.recorded) >= maxAuditedBackups {
		a.recorded = make(map[api.AuditCount]time.Duration)
	}
	a.recorded[withoutPort(note)] = n.Clock.Mono()
	return nil
}

// withoutPort returns a note that is the same for all connections of its caller. A backup opens many.
func withoutPort(note api.AuditCount) api.AuditCount {
	if host, _, err := net.SplitHostPort(note.Address); err == nil {
		note.Address = host
	}
	return note
}
