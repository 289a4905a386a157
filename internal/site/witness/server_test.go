package witness

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
)

// testWitness is a witness that listens on loopback.
type testWitness struct {
	t          *testing.T
	addr, code string
	stop       func() error
}

func run(t *testing.T, dir string) testWitness {
	s, err := Open(vfs.OS(), dir, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	code, err := os.ReadFile(filepath.Join(dir, CodeFile))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx, &failOnceListener{Listener: l}) }()
	return testWitness{t, l.Addr().String(), strings.TrimSpace(string(code)), func() error {
		cancel()
		err := <-ended
		require.NoError(t, s.Close())
		return err
	}}
}

func (r testWitness) try(q Request) (Response, error) {
	conn, err := net.Dial("tcp", r.addr)
	require.NoError(r.t, err)
	ctx, cancel := context.WithTimeout(r.t.Context(), 2*connTimeout)
	defer cancel()
	return Ask(ctx, conn, r.code, q)
}

func (r testWitness) ask(q Request) Response {
	a, err := r.try(q)
	require.NoError(r.t, err)
	return a
}

func TestWitnessRemembersOnePair(t *testing.T) {
	dir := t.TempDir()
	w := run(t, dir)
	require.Contains(t, w.ask(Request{Pair: "p", Site: 1}).Refusal, "has no record of these sites")
	require.Empty(t, w.ask(Request{Pair: "p", Site: 1, Enroll: true}).Refusal)
	require.Contains(t, w.ask(Request{Pair: "other", Site: 1, Enroll: true}).Refusal, "another pair")
	require.NotEmpty(t, w.ask(Request{Pair: "p", Site: 99}).Refusal)
	forced := &api.Switch{SwitchID: 18, Only: []api.QueueID{5}}
	require.EqualValues(t, 18, w.ask(Request{Pair: "p", Site: 2, Standalone: true, Failover: forced}).LocalFailover)
	_, err := Open(vfs.OS(), dir, nil)
	require.ErrorIs(t, err, vfs.ErrLocked)
	require.NoError(t, w.stop())

	w = run(t, dir)
	a := w.ask(Request{Pair: "p", Site: 1, Failover: &api.Switch{SwitchID: 33}})
	require.Equal(t, Response{PeerFailover: forced, Standalone: true, PeerSilentFor: a.PeerSilentFor, Serial: 2}, a)
	require.Zero(t, w.ask(Request{Pair: "p", Site: 1, Failover: &api.Switch{SwitchID: 17, OperatorConfirmed: true}}).LocalFailover)
	require.EqualValues(t, 33, w.ask(Request{Pair: "p", Site: 1, Failover: &api.Switch{SwitchID: 33}, FailoverAcked: 18}).LocalFailover)
	require.NoError(t, w.stop())

	require.NoError(t, os.WriteFile(filepath.Join(dir, stateFile), []byte(`{"pair":`), 0o600))
	_, err = Open(vfs.OS(), dir, nil)
	require.ErrorContains(t, err, "is damaged")

	lost := run(t, t.TempDir())
	lost.code = w.code
	_, err = lost.try(Request{Pair: "p", Site: 1})
	require.ErrorContains(t, err, "a different code")
	require.NoError(t, lost.stop())
}

func TestWitnessDoesNotAnswerWhatItCannotWrite(t *testing.T) {
	dir := t.TempDir()
	w := run(t, dir)
	require.NoError(t, os.MkdirAll(filepath.Join(dir, stateFile, "in the way"), 0o700))
	_, err := w.try(Request{Pair: "p", Site: 1, Enroll: true})
	require.Error(t, err)
	_ = w.stop()
	require.NoFileExists(t, filepath.Join(dir, stateFile))
}

// failOnceListener fails its first Accept, as if the process had too many open files.
type failOnceListener struct {
	net.Listener
	failed bool
}

func (l *failOnceListener) Accept() (net.Conn, error) {
	if !l.failed {
		l.failed = true
		return nil, syscall.EMFILE
	}
	return l.Listener.Accept()
}
