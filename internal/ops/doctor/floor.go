package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// belowFloor reports whether a node runs an older program, in a cluster below the floor. A state names the level only
// while an upgrade is pending. Otherwise the level is at most that of the release, and release 0.N has level N.
func belowFloor(s *adminapi.State) bool {
	if u := s.Upgrade; u != nil {
		return u.Level < api.FloorLevel && u.Newest < api.NewestLevel
	}
	var level int
	_, err := fmt.Sscanf(strings.TrimPrefix(s.Version, "v"), "0.%d.", &level)
	return err == nil && level >= api.FirstLevel && level < api.FloorLevel
}

// judgeFloor reports a cluster that this program cannot join in a rolling upgrade.
func judgeFloor(nodes []*nodeStatus) []Finding {
	if !slices.ContainsFunc(nodes, func(a *nodeStatus) bool { return belowFloor(&a.state) }) {
		return nil
	}
	return []Finding{{Warning, "cluster",
		fmt.Sprintf("the cluster is below feature level %d, which this version of cmq needs", api.FloorLevel),
		"A node of this version does not start beside the running nodes, and this check may miss problems.",
		sentence(api.AdviceBelowFloor)}}
}
