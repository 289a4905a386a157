//go:build integration

package aws

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// newInMemoryShell returns a shell that has cmq on its PATH.
func newInMemoryShell(t *testing.T, binary, prefix string) *shell {
	s := newShellWithoutEndpoint(t, prefix)
	s.env = append(s.env, "PATH="+filepath.Dir(binary)+":"+filepath.Join(prefix, "bin")+":/usr/bin:/bin")
	return s
}

// TestInMemoryServerWithClients runs the Python and Node.js examples of the testing guide, which start their own servers.
func TestInMemoryServerWithClients(t *testing.T) {
	cacheDir(t)
	binary := build(t)
	t.Run("pytest", func(t *testing.T) {
		s := newInMemoryShell(t, binary, installPython(t))
		s.write("test_orders.py", codeBlocks(t, testingGuide, "Python", 1)[0])
		output := s.run("pytest")
		t.Log(output)
		require.Contains(t, output, " 2 passed ")
	})
	t.Run("node", func(t *testing.T) {
		prefix := installNode(t)
		s := newInMemoryShell(t, binary, prefix)
		require.NoError(t, os.Symlink(installNPM(t, prefix, "javascript"), filepath.Join(s.dir, "node_modules")))
		s.write("orders.test.mjs", codeBlocks(t, testingGuide, "Node.js", 1)[0])
		output := s.run("node --test")
		t.Log(output)
		require.Contains(t, output, " pass 2\n")
	})
}

// commandAndCall matches the last two cells of a row in the guide's table: a command, and the method, path and body of an admin call.
var commandAndCall = regexp.MustCompile("\\| `(cmq dev [^`]+)` \\| `(GET|POST) (/[^ `]+) ?([^`]*)` \\|")

// TestInMemoryCommandsAndCalls runs the table of the testing guide from top to bottom: the commands on one server, and the admin calls on
// another. After each row, both servers must have the same state.
func TestInMemoryCommandsAndCalls(t *testing.T) {
	s := newInMemoryShell(t, build(t), "/usr")
	s.write("queues.yaml", "queues:\n  orders:\n")
	page, err := os.ReadFile(testingGuide)
	require.NoError(t, err)
	rows := commandAndCall.FindAllStringSubmatch(string(page), -1)
	require.Len(t, rows, 8)

	byCommand, byCall := startInMemory(s).Admin, startInMemory(s).Admin
	for _, row := range rows {
		s.run("CMQ_ADMIN=" + byCommand + " " + row[1])
		want, got := callDev(t, row[2], byCall+row[3], row[4]), callDev(t, http.MethodGet, byCommand+"/v1/dev", "")
		require.Equal(t, want, got, row[1])
	}
}

// inMemoryServer has the URLs and the key of an in-memory server.
type inMemoryServer struct{ Admin, Endpoint, SecretID, SecretKey string }

// startInMemory starts a server with the queues of queues.yaml.
func startInMemory(s *shell) inMemoryServer {
	p := s.start("cmq dev --in-memory --apply queues.yaml -o json --http-addr 127.0.0.1:0 --tcp-addr 127.0.0.1:0 --admin-addr 127.0.0.1:0")
	require.NoError(s.t, p.awaitOutput("}\n"))
	var ready inMemoryServer
	output := p.output() // it includes standard error
	require.NoError(s.t, json.NewDecoder(strings.NewReader(output[strings.Index(output, `{"`):])).Decode(&ready), output)
	return ready
}

// devState is the part of an in-memory server's status that does not change with real time.
type devState struct {
	AheadSeconds float64
	Faults       []struct {
		Kind, Queue string
		Count       int
	}
}

// callDev makes an admin call that must succeed, and returns the state in its response.
func callDev(t *testing.T, method, url, body string) (state devState) {
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, response.StatusCode, "%s %s: %s", method, url, text)
	require.NoError(t, json.Unmarshal(text, &state))
	return state
}
