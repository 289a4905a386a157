package meta

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// maxRegularPause is the longest time between two regular backups. It allows for a weekly job.
const maxRegularPause = 8 * 24 * time.Hour

// Backups is what a cluster knows about its backups. Each site has its own.
type Backups struct {
	Last time.Time // when the newest complete backup began; zero if there is none
	// RegularSince is when the cluster began to expect backups: at a second backup within maxRegularPause, or when a
	// scheduled job first started. Single backups, such as one before each upgrade, leave it zero and so raise no alarm.
	RegularSince time.Time

	lastRun uint64 // RecordBackup.Run of the latest report
}

func (b *Backups) fields(f *form) {
	optionalTimestamp(f, &b.Last)
	optionalTimestamp(f, &b.RegularSince)
	unsigned(f, &b.lastRun)
}

// RegularAge returns for how long an expected backup has been missing, or 0 if backups are not regular.
func (b Backups) RegularAge(now time.Time) time.Duration {
	switch {
	case b.RegularSince.IsZero():
		return 0
	case b.Last.IsZero():
		return max(0, now.Sub(b.RegularSince))
	}
	return max(0, now.Sub(b.Last))
}

// afterRestore returns the record of a cluster that is restored from a backup made at the given time. The new cluster
// has no backup of its own, but expects one if the original did.
func (b Backups) afterRestore(made time.Time) Backups {
	if b.RegularSince.IsZero() {
		return Backups{}
	}
	return Backups{RegularSince: made}
}

// Backups returns what the cluster knows about its backups.
func (t *tables) Backups() Backups { return t.backups }

// RecordBackup reports a complete backup, or that a scheduled job has started. Repeating it has no effect.
type RecordBackup struct {
	Run       uint64 // identifies a complete backup; 0 if none is reported
	Elapsed   int64  // milliseconds since that backup began; not a time, because the client's clock may be wrong
	Scheduled bool
}

// MaxBackupDuration limits RecordBackup.Elapsed.
const MaxBackupDuration = 365 * 24 * time.Hour

func (c *RecordBackup) fields(f *form) {
	unsigned(f, &c.Run)
	signed(f, &c.Elapsed)
	boolean(f, &c.Scheduled)
}

func (c *RecordBackup) execute(s *State) Result {
	if c.Elapsed < 0 || c.Elapsed > MaxBackupDuration.Milliseconds() {
		return Result{Err: api.ErrParameters}
	}
	b, now := s.backups, s.nowTime()
	isNew := c.Run != 0 && c.Run != b.lastRun
	regular := c.Scheduled || (isNew && now.Sub(b.Last) <= maxRegularPause)
	if regular && b.RegularSince.IsZero() {
		b.RegularSince = now
	}
	if isNew {
		b.lastRun = c.Run
		// A slow run to another destination may end after a newer one. A time in the future came from a wrong clock.
		if began := now.Add(-time.Duration(c.Elapsed) * time.Millisecond); began.After(b.Last) || b.Last.After(now) {
			b.Last = began
		}
	}
	if b != s.backups {
		s.backups = b
		s.changed()
	}
	return Result{}
}
