package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestClusterBelowTheFloorIsOneFinding(t *testing.T) {
	const floor = api.FloorLevel
	old, last := api.Level(floor-1).Release(), api.Level(floor).Release()
	for name, row := range map[string]struct {
		version string
		upgrade *adminapi.Upgrade
		below   bool
	}{
		"an older release":             {old, nil, true},
		"a build of that release":      {old + "-dev", nil, true},
		"the floor is not finalized":   {last, &adminapi.Upgrade{Level: floor - 1, Newest: floor}, true},
		"the floor is finalized":       {last, nil, false},
		"this program has not raised":  {"", &adminapi.Upgrade{Level: floor - 1, Newest: api.NewestLevel}, false},
		"this program is not in force": {"", &adminapi.Upgrade{Level: floor, Newest: api.NewestLevel}, false},
		"a build without a version":    {"v0.0.0-20270101", nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := healthyState()
			s.Version, s.Upgrade = row.version, row.upgrade
			nodes := []*nodeStatus{{state: *s}, {state: *s}}
			list := judgeFloor(nodes)
			if !row.below {
				require.Empty(t, list)
				return
			}
			requireOneFinding(t, list, Warning, "below feature level", "does not start")
			require.Regexp(t, "run release "+last+".*--finalize.*stop all nodes", list[0].Do)
			require.Empty(t, unprotected(nodes))
		})
	}
}
