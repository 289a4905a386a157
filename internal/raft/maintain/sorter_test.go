package maintain

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/raft/disk"
)

func TestStepOfASortWaitsForABusyDisk(t *testing.T) {
	for _, row := range []struct {
		name    string
		atThird func(*sortJob) // what happens during the third pause
		pauses  int
		err     error
	}{
		{"the disk becomes free", func(j *sortJob) { j.busy.Store(false) }, 3, nil},
		{"a snapshot becomes due", func(j *sortJob) { j.yield.Store(true) }, 3, disk.ErrStop},
		{"the job is cancelled", func(j *sortJob) { j.stop.Store(true) }, 3, disk.ErrStop},
		{"the disk stays busy", func(*sortJob) {}, maxSortPauses, disk.ErrStop},
	} {
		job := new(sortJob)
		job.busy.Store(true)
		pauses := 0
		m := New(Config{Pause: func(time.Duration) error {
			pauses++
			if pauses == 3 {
				row.atThird(job)
			}
			return nil
		}})
		require.Equal(t, row.err, job.pace(m).Step(), row.name)
		require.Equal(t, row.pauses, pauses, row.name)
	}
}
