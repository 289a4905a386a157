//go:build unix

package restart

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/secret"
)

func TestKeyCommandRunsRarely(t *testing.T) {
	for name, row := range map[string]struct {
		command   string
		requested bool
		period    time.Duration // in which it runs four times
	}{
		"regular checks":  {"echo " + secret.New(), false, time.Hour},
		"failing command": {"false", false, 4 * time.Minute},
		"many requests":   {"echo " + secret.New(), true, 40 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			runs, c := filepath.Join(t.TempDir(), "runs"), New(Config{Clock: clock.Real()})
			next := &Inputs{StorageKeys: secret.Source{Command: "printf x >>" + runs + "; " + row.command}}
			for range row.period / time.Second {
				require.Equal(t, row.command == "false", len(c.checkKeys(t.Context(), next, row.requested)) > 0, name)
				<-time.After(time.Second)
			}
			got, err := os.ReadFile(runs)
			require.NoError(t, err)
			require.Equal(t, "xxxx", string(got), name)
		})
	}
}
