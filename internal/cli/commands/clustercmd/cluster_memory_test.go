package clustercmd

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestStatusShowsTheLargestUsersOfTheFullestNode(t *testing.T) {
	require.Empty(t, memoryText([]nodeStatus{{Node: 1}, {Node: 2, Memory: &adminapi.MemoryBudget{Limit: 1000}}}))
	require.Equal(t, `
memory for groups, ids and other state of messages:
  node 1: unknown
  node 2: 900 B, without a limit
  node 3: 400 B of 800 B (50 %)
largest users on node 3:
  topic orders of account 2: 400 B, mostly groups
`, memoryText([]nodeStatus{
		{Node: 1},
		{Node: 2, Memory: &adminapi.MemoryBudget{Used: 900}},
		{Node: 3, Memory: &adminapi.MemoryBudget{Used: 400, Limit: 800, Largest: []adminapi.MemoryUser{
			{Account: "2", Name: "orders", Topic: true, Bytes: 400, Mostly: "groups"},
		}}},
	}))
}

func TestStatusShowsHolesApartFromTheLimit(t *testing.T) {
	require.Equal(t, `
memory for groups, ids and other state of messages:
  node 1: 0 B, without a limit; holes between waiting messages: 400 B
  node 2: 0 B of 875 B (0 %); holes between waiting messages: 400 B of 500 B
  node 3: 0 B of 700 B (0 %); holes between waiting messages: 400 B of 400 B, so jobs that add holes wait
`, memoryText([]nodeStatus{
		{Node: 1, Memory: &adminapi.MemoryBudget{Holes: 400}},
		{Node: 2, Memory: &adminapi.MemoryBudget{Limit: 875, Holes: 400, HolesLimit: 500}},
		{Node: 3, Memory: &adminapi.MemoryBudget{Limit: 700, Holes: 400, HolesLimit: 400}},
	}))
}
