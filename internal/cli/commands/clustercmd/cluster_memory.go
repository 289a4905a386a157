package clustercmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/output"
)

// memoryText shows each node's memory for the state of messages, and the largest users on the fullest node. It is empty if
// no node reports any such state.
func memoryText(nodes []nodeStatus) string {
	usesMemory := func(n nodeStatus) bool { return n.Memory != nil && n.Memory.Used+n.Memory.Holes > 0 }
	if !slices.ContainsFunc(nodes, usesMemory) {
		return ""
	}
	var b strings.Builder
	b.WriteString("\nmemory for groups, ids and other state of messages:\n")
	fullest := nodeStatus{Memory: new(adminapi.MemoryBudget)}
	for _, n := range nodes {
		fmt.Fprintf(&b, "  node %d: %s%s\n", n.Node, memoryUseText(n.Memory), holesText(n.Memory))
		if n.Memory != nil && isFuller(n.Memory, fullest.Memory) {
			fullest = n
		}
	}
	if len(fullest.Memory.Largest) > 0 {
		fmt.Fprintf(&b, "largest users on node %d:\n", fullest.Node)
	}
	for _, u := range fullest.Memory.Largest {
		fmt.Fprintf(&b, "  %s: %s, mostly %s\n", u, output.Size(int64(u.Bytes)), u.Mostly)
	}
	return b.String()
}

func isFuller(a, b *adminapi.MemoryBudget) bool {
	if a.Percent() != b.Percent() {
		return a.Percent() > b.Percent()
	}
	return a.Used+a.Holes > b.Used+b.Holes
}

// holesText continues memoryUseText. It is empty if the node has no holes.
func holesText(m *adminapi.MemoryBudget) string {
	if m == nil || m.Holes == 0 {
		return ""
	}
	text := "; holes between waiting messages: " + output.Size(int64(m.Holes))
	if m.HolesLimit > 0 {
		text += " of " + output.Size(int64(m.HolesLimit))
	}
	if m.HolesFull() {
		text += ", so jobs that add holes wait"
	}
	return text
}

func memoryUseText(m *adminapi.MemoryBudget) string {
	switch {
	case m == nil:
		return "unknown"
	case m.Limit == 0:
		return output.Size(int64(m.Used)) + ", without a limit"
	}
	return fmt.Sprintf("%s of %s (%d %%)", output.Size(int64(m.Used)), output.Size(int64(m.Limit)), m.Percent())
}
