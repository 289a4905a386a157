package bootstrap

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// IsOlderProgram reports whether a program with this newest level can serve below api.FloorLevel. That includes the
// release whose newest level is the floor, because its cluster may not be finalized. This program must not raise a
// cluster to the floor while such a program runs in it.
func IsOlderProgram(newest api.ProgramLevel) bool { return newest <= api.FloorLevel }

// OlderNodes returns the nodes for which IsOlderProgram is true.
func OlderNodes(nodes []Node) []Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !IsOlderProgram(api.ProgramLevel(n.Level)) })
}

// HasFloor reports whether the cluster of these members has reached api.FloorLevel. One member is proof enough: the
// others may have been down meanwhile, or have new disks.
func HasFloor(members []Node) bool {
	return slices.ContainsFunc(members, func(n Node) bool { return n.ActiveLevel >= api.FloorLevel })
}

// BelowFloor tells the operator why this program cannot run beside a node with an older one.
func BelowFloor(node api.NodeID, version string) string {
	return fmt.Sprintf("this release needs feature level %d, but the cluster is at a lower level, "+
		"and node %d still runs cmq %s: %s", api.FloorLevel, node, version, api.AdviceBelowFloor)
}
