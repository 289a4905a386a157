package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEditsStillApply(t *testing.T) {
	_, err := editedFiles("../../../..")
	require.NoError(t, err)
}
