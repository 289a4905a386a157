//go:build unix

package cmqtest_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
)

// The test compares processor time, which does not grow while other programs keep the machine busy. That time is counted for the whole
// process, so the test is not parallel, and takes the best of several runs to leave out work that is done only once.
func TestStartAndAdvanceAreQuick(t *testing.T) {
	const startLimit, testLimit = 100 * time.Millisecond, time.Second
	start, whole := time.Hour, time.Hour
	for i := range 5 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			began := processorTime(t)
			srv := cmqtest.Start(t)
			start = min(start, processorTime(t)-began)
			lifeOfAMessage(t, srv, srv.Client())
			whole = min(whole, processorTime(t)-began)
		})
	}
	t.Logf("start %v, whole test %v", start, whole)
	require.Less(t, start, startLimit)
	require.Less(t, whole, testLimit)
}

func processorTime(t *testing.T) time.Duration {
	var usage syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
