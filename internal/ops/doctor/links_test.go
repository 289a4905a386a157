package doctor

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// Node 2 has no report yet, so only the state of node 3 shows that node 1 is running and leads.
func TestBrokenLinkOfAnOlderNodeIsNamed(t *testing.T) {
	state := func(self, leader api.NodeID, quiet int64) *nodeStatus {
		return &nodeStatus{state: adminapi.State{
			Node: self, Nodes: []adminapi.Node{{ID: 1, Quiet: &quiet}},
			Sets: []adminapi.Set{{Voters: []api.NodeID{1, 2, 3}, Leader: leader}},
		}}
	}
	behind, third := state(2, 0, 9000), state(3, 1, 100)
	require.Contains(t, fmt.Sprint(Judge(Health{}, Health{}, &behind.state)), "cmq recover")
	shareKnowledge([]*nodeStatus{behind, third})
	findings := fmt.Sprint(Judge(Health{}, Health{}, &behind.state))
	require.Contains(t, findings, "the link between nodes 1 and 2 is broken")
	require.NotContains(t, findings, "cmq recover")
}
