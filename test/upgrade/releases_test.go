//go:build integration

package upgrade

import (
	"testing"

	"github.com/opencmq/cmq/internal/api"
)

var (
	release01 = newRelease(api.FirstLevel)
	release02 = newRelease(api.Level2)
	release03 = newRelease(api.Level3)
	release04 = newRelease(api.Level4)
	release05 = newRelease(api.Level5)
)

// forEach runs a parallel subtest for each release.
func forEach(t *testing.T, test func(*testing.T, *release), releases ...*release) {
	t.Parallel()
	for _, r := range releases {
		t.Run(r.version, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}
