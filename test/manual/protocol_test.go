//go:build integration

package manual

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// onlyOfTests matches the protobuf message that only tests use, with its comment.
var onlyOfTests = regexp.MustCompile(`(?s)// Envelope is.*?\n}\n\n`)

// TestMessages checks that the page on the TCP protocol shows the same protobuf messages as the code.
func TestMessages(t *testing.T) {
	t.Parallel()
	const name = "../../docs/reference/cmq/tcp-protocol.md"
	proto, err := os.ReadFile("../../internal/frontend/cmqtcp/tcppb/cmq.proto")
	require.NoError(t, err)
	_, messages, found := strings.Cut(string(proto), "\nmessage CMQProto ")
	require.True(t, found)
	want := "syntax = \"proto2\";\n\nmessage CMQProto " + onlyOfTests.ReplaceAllString(messages, "")
	page, err := os.ReadFile(name)
	require.NoError(t, err)
	for _, b := range blocks(string(page)) {
		if b.language != "proto" {
			continue
		}
		if *update {
			require.NoError(t, os.WriteFile(name, []byte(string(page[:b.at])+want+string(page[b.end:])), 0o644))
			return
		}
		require.Equal(t, want, b.text, "run: go test -tags integration ./test/manual -update")
		return
	}
	require.Fail(t, "the page has no messages")
}
