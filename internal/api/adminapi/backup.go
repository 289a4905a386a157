package adminapi

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// BackupInfo is the cluster-wide information in a backup.
type BackupInfo struct {
	Name  string           `json:"name"`
	ID    string           `json:"id"`
	Stamp string           `json:"stamp"` // the stamp in the cluster's files
	Level api.ClusterLevel `json:"level"`
	Sets  []api.SetID      `json:"sets"` // ascending
	// FirstBlock is where the logs of the data sets begin, if site.number is above 9.
	FirstBlock api.IndexBlock `json:"firstBlock,omitzero"`
	// IndexOffset is how far after the start of that block they begin. A new cluster chooses it at random.
	IndexOffset uint64 `json:"indexOffset,omitzero"`
	// Protections names the security settings that the answering node has in its configuration, which is not part of a backup:
	// all that differ from their defaults, such as cluster.secret_file, tls.required and storage.key_file.
	Protections []string `json:"protections,omitempty"`
	// Encrypted is set if some node encrypts its files. The cluster then sends its data only with RecipientParam.
	Encrypted bool `json:"encrypted,omitempty"`
	// EncryptsResponses is always set: every node knows RecipientParam.
	EncryptsResponses bool `json:"encryptsResponses,omitempty"`
}

// BackupReport is the request of RecordBackup.
type BackupReport struct {
	Run           uint64 `json:"run,omitempty"`           // a number that identifies a complete backup; 0 if none is reported
	ElapsedMillis int64  `json:"elapsedMillis,omitempty"` // the time since that backup began
	Scheduled     bool   `json:"scheduled,omitempty"`     // a job makes backups regularly
}

// LastBackup describes the newest complete backup. It is empty if the cluster knows of none.
type LastBackup struct {
	Began      time.Time `json:"began,omitzero"` // the backup has everything that was acknowledged before this time
	AgeSeconds int64     `json:"ageSeconds"`     // the time since Began
}

// LastBackupAt describes a backup that began at a time, which is zero if there is no backup.
func LastBackupAt(began, now time.Time) LastBackup {
	if began.IsZero() {
		return LastBackup{}
	}
	return LastBackup{Began: began, AgeSeconds: max(0, int64(now.Sub(began).Seconds()))}
}
