package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBackupsAreExpectedOnceTheyAreRegular(t *testing.T) {
	const hour = int64(time.Hour / time.Millisecond)
	for name, row := range map[string]struct {
		hourly []RecordBackup
		age    time.Duration // an hour after the last report
	}{
		"one backup":                 {[]RecordBackup{{Run: 1}}, 0},
		"one backup, reported twice": {[]RecordBackup{{Run: 1}, {Run: 1}}, 0},
		"two backups":                {[]RecordBackup{{Run: 1}, {Run: 2, Elapsed: hour / 2}}, 90 * time.Minute},
		"an older run ends later":    {[]RecordBackup{{Run: 1}, {Run: 2, Elapsed: 5 * hour}}, 2 * time.Hour},
		"a job that never succeeds":  {[]RecordBackup{{Scheduled: true}, {Scheduled: true}}, 2 * time.Hour},
		"a job that succeeded once":  {[]RecordBackup{{Scheduled: true}, {Run: 1}, {Scheduled: true}}, 2 * time.Hour},
	} {
		s := New()
		s.level, s.now = featureBackupAge, 100*hour
		for _, c := range row.hourly {
			require.Nil(t, c.execute(s).Err, name)
			s.now += hour
		}
		decoded, err := DecodeState(s.Encode())
		require.NoError(t, err)
		require.Equal(t, s.Backups(), decoded.Backups(), name)
		require.Equal(t, row.age, s.Backups().RegularAge(s.nowTime()), name)
		s.ResetToSingleNode(1)
		require.Zero(t, s.Backups().Last, name)
		require.Equal(t, min(row.age, time.Minute), s.Backups().RegularAge(s.nowTime().Add(time.Minute)), name)
	}
}

func TestBackupsBeforeTwoUpgradesAreNotRegular(t *testing.T) {
	s := New()
	for run := range uint64(2) {
		s.now += (30 * 24 * time.Hour).Milliseconds()
		require.Nil(t, (&RecordBackup{Run: run + 1}).execute(s).Err)
	}
	require.Zero(t, s.Backups().RegularSince)
}
