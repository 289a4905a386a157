package route

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

// oldRequest is a request as release 0.9.0 has encoded it: in one of the versions 6 to 8, and in version 9.
type oldRequest struct{ data, tagged []byte }

// oldRequests returns a full and an empty request of each kind and version. The first has every field of version 6.
func oldRequests(t testing.TB) (list []oldRequest) {
	text, err := os.ReadFile("testdata/requests-0.9.0.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		var r oldRequest
		_, err := fmt.Sscanf(line, "%x %x", &r.data, &r.tagged)
		require.NoError(t, err)
		list = append(list, r)
	}
	return list
}

func TestRequestsOfOldVersionsAreRead(t *testing.T) {
	for _, old := range oldRequests(t) {
		if api.Kind(old.tagged[2]).New() == nil { // a kind that no node of 0.9.0 sends, and whose number is reserved
			continue
		}
		wantSet, want, err := decodeRequest(old.tagged)
		require.NoError(t, err)
		set, got, err := decodeRequest(old.data)
		require.NoError(t, err, "version %d: %T", old.data[0], want.Call)
		require.Equal(t, wantSet, set)
		require.Equal(t, want, got)
		for i := range old.data {
			_, _, err := decodeRequest(old.data[:i:i])
			require.ErrorIs(t, err, errCodec)
		}
	}
}

func TestOldRequestsAreTheReleasedExamples(t *testing.T) {
	list := oldRequests(t)
	golden.Bytes(t, "request to another node", version01, list[0].data)
	for _, version := range []byte{versionCompact, versionSQS} {
		var all []byte
		for _, old := range list {
			kind := api.Kind(old.tagged[2])
			if old.data[0] == version && kind != api.KindPeek && kind != api.KindJob { // these are JSON
				all = append(all, old.data...)
			}
		}
		golden.Bytes(t, "request to another node", version, all)
	}
}
