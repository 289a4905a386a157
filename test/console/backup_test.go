//go:build integration

package console_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestClusterPageShowsTheAgeOfTheLastBackup(t *testing.T) {
	t.Parallel()
	s := open(t).signInWithBothKeys()
	require.Contains(t, s.page("cluster"), "No backup is recorded.")
	report := &adminapi.BackupReport{Run: 1, ElapsedMillis: (5 * time.Hour).Milliseconds()}
	_, err := adminapi.RecordBackup.Call(t.Context(), s.cluster.Node(1).AdminClient(), report)
	require.NoError(t, err)
	require.Regexp(t, `Age of the last backup: 5\D`, s.page("cluster"))
}
