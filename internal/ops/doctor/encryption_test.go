package doctor

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestDoctorWarnsUntilAConversionHasEnded(t *testing.T) {
	require.Empty(t, judgeStorageEncryption("node 1", nil))
	require.Empty(t, judgeStorageEncryption("node 1", &adminapi.StorageEncryption{Key: "b", Needed: []string{"b"}}))
	for says, e := range map[string]*adminapi.StorageEncryption{
		"files left: 3, with 700 bytes":           {Converting: true, FilesLeft: 3, BytesLeft: 700},
		"these keys until it has finished: b, a.": {Converting: true, Needed: []string{"b", "a"}},
		"files are not encrypted":                 {Converting: true, HasPlaintext: true},
		"encryption: the disk is full":            {Converting: true, Problem: "the disk is full"},
	} {
		require.Contains(t, fmt.Sprint(judgeStorageEncryption("node 1", e)), says)
	}
}
