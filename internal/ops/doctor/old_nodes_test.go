package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestNodeWithoutAWSProtocolsIsReported(t *testing.T) {
	const what, means = "SQS or SNS clients send to node 2 are lost", "status 200"
	idle, busy := healthyState(), healthyState()
	busy.HasAWSClients = true
	require.Empty(t, Judge(Health{}, Health{}, busy), "all nodes speak the protocols")

	idle.NodesWithoutAWS, busy.NodesWithoutAWS = []api.NodeID{2}, []api.NodeID{2}
	require.Empty(t, Judge(Health{}, Health{}, idle), "an upgrade without AWS clients keeps the exit code 0")
	requireOneFinding(t, unprotected([]*nodeStatus{{state: *idle}, {state: *idle}}), Notice, what, means)
	requireOneFinding(t, Judge(Health{}, Health{}, busy), Warning, what, means)
	require.Empty(t, unprotected([]*nodeStatus{{state: *idle}, {state: *busy}}), "it is a finding already")
}
