//go:build integration

package packaging

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The other tests compile cmq with flags that make the compiler faster, so only this test runs the program that users get.
func TestProgramWithTheFlagsOfAReleaseDeliversAMessage(t *testing.T) {
	t.Parallel()
	s := newServer(t, nil)
	s.binary = filepath.Join(s.dir, "released")
	out, err := exec.Command(packagingDir+"compile.sh", s.binary, "0123abc").CombinedOutput()
	require.NoError(t, err, "%s", out)
	s.start(t, "data_dir: data")
	s.env = append(s.env, "CMQ_ENDPOINT=http://"+s.http)

	require.Contains(t, s.run(t, "version"), "0123abc")
	s.requireDelivery(t)
	s.stop(t)
}

// run runs a command of the server's program with the server's variables, and returns its output.
func (s *server) run(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(s.binary, args...)
	cmd.Env = s.env
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

func (s *server) requireDelivery(t *testing.T) {
	t.Helper()
	s.run(t, "queue", "create", "hello")
	s.run(t, "send", "hello", "Hello, world")
	require.Contains(t, s.run(t, "receive", "hello", "--delete"), "Hello, world")
}
