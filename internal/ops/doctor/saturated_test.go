package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestSaturatedLinkIsNamed(t *testing.T) {
	findings := judgeNodes("node 3", &adminapi.State{Node: 3, Nodes: []adminapi.Node{{ID: 1, Saturated: true}, {ID: 2}}})
	require.Len(t, findings, 1)
	require.Equal(t, "the link between nodes 1 and 3 is saturated", findings[0].What)
}
