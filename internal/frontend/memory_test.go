package frontend

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOneAccountLeavesMemoryForOthers(t *testing.T) {
	m := NewMemory(80)
	require.True(t, m.Of("1").Reserve(80), "a single request may use everything")
	m.Of("1").Reserve(-80)
	for m.Of("1").Reserve(5) {
	}
	require.EqualValues(t, 60, m.Reserved())
	require.True(t, m.Of("2").Reserve(10))
	require.True(t, m.Of("2").Reserve(10))
	require.False(t, m.Of("3").Reserve(1))
	require.EqualValues(t, 80, m.Reserved())
}
