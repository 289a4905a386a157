package credentials

import (
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRenewalAsksForTheKeyThatWasMovedAway(t *testing.T) {
	node := Generator{Out: io.Discard, Dir: t.TempDir(), Days: 1}
	safe := Generator{Out: io.Discard, Dir: t.TempDir(), Days: 1}
	require.NoError(t, node.Authority())
	require.NoError(t, os.Rename(node.Path("ca-key.pem"), safe.Path("ca-key.pem")))
	r := ServerRequest{Names: []string{"10.0.0.4"}, Notes: io.Discard}
	require.ErrorContains(t, node.Server(r), "bring the CA's key back to that directory")
	require.ErrorContains(t, safe.Server(r), "bring ca-key.pem back")
}
