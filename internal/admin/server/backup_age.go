package server

import (
	"context"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

func (h *maintenanceHandlers) recordBackup(ctx context.Context, r *adminapi.BackupReport) (adminapi.LastBackup, error) {
	if r.ElapsedMillis < 0 || r.ElapsedMillis > meta.MaxBackupDuration.Milliseconds() {
		return adminapi.LastBackup{}, adminapi.Errorf(adminapi.CodeInvalidRequest,
			"elapsedMillis is %d; it must be between 0 and %d", r.ElapsedMillis, meta.MaxBackupDuration.Milliseconds())
	}
	ctx, cancel := withTimeout(ctx, callTimeout)
	defer cancel()
	err := h.Meta.Change(ctx, &meta.RecordBackup{Run: r.Run, Elapsed: r.ElapsedMillis, Scheduled: r.Scheduled})
	return adminapi.LastBackupAt(h.Meta.Table().Backups().Last, h.Clock.Now()), err
}
