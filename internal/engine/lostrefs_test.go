package engine

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// chunked returns a rig whose queue has n messages, and the one file that holds their references. There is no other copy of these
// references.
func chunked(t *testing.T, n int, change func(*api.ShardAttributes)) (r *rig, file string) {
	r = newRig(t)
	r.m.cfg.Refs.TailBytes = 1
	r.m.reset()
	r.m.Lead(r.term)
	r.open(change)
	for i := range n {
		r.send(fmt.Sprint(i))
	}
	_, files := r.snapshot()
	require.Len(t, files, 1)
	r.restart()
	return r, path.Join(r.m.cfg.Dir, files[0].Name)
}

// change overwrites the end of a file and returns the previous bytes.
func (r *rig) change(file string, n int) (was []byte) {
	was, err := vfs.ReadFile(r.fs, file)
	require.NoError(r.t, err)
	f, err := r.fs.OpenFile(file, os.O_RDWR, 0)
	require.NoError(r.t, err)
	_, err = f.WriteAt(bytes.Repeat([]byte{0xa5}, n), int64(len(was)-n))
	require.NoError(r.t, err)
	require.NoError(r.t, f.Close())
	now, err := vfs.ReadFile(r.fs, file)
	require.NoError(r.t, err)
	require.NotEqual(r.t, was, now)
	return was
}

// repairs makes the rig repair damaged references from their local remains only. A repair that is not possible ends with the given
// error.
func (r *rig) repairs(otherwise error) {
	r.m.cfg.RepairRefs = func(key msgindex.Key, lo, hi uint64, done func(error)) {
		r.background = append(r.background, func() {
			if r.m.SalvageRefs(key, lo, hi, nil, nil) != nil {
				done(otherwise)
				return
			}
			done(nil)
		})
	}
}

// drain receives and deletes everything.
func (r *rig) drain() (got []string) {
	for range 100 {
		msgs := r.receive(16)
		got = append(got, bodies(msgs)...)
		for _, m := range msgs {
			require.Nil(r.t, r.delete(m.Handle)[0])
		}
		if s := r.status(); s.Active+s.Inactive == 0 {
			return got
		}
	}
	r.t.Fatal("the queue does not get empty")
	return nil
}

func numbers(n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprint(i))
	}
	return list
}

// One damaged byte of references loses no message, even if no other replica has the references.
func TestOneWrongByteOfReferencesLosesNothing(t *testing.T) {
	r, file := chunked(t, 100, nil)
	r.change(file, 1)
	r.repairs(maintain.ErrLost)
	require.Equal(t, numbers(100), r.drain())
	require.Zero(t, r.m.Stats().Quarantined.Load())
}

// Messages whose references are lost on every replica are deleted when they would be received, and later messages are delivered. The
// loss is logged once.
func TestMessagesWithoutReferencesAreQuarantined(t *testing.T) {
	r, file := chunked(t, 100, nil)
	var logged bytes.Buffer
	r.m.cfg.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))
	r.change(file, 100)
	r.repairs(maintain.ErrLost)
	r.send("behind", "them")
	require.Equal(t, []string{"behind", "them"}, r.drain())
	require.EqualValues(t, 100, r.m.Stats().Quarantined.Load())
	require.Equal(t, 1, bytes.Count(logged.Bytes(), []byte("\n")), logged.String())
	require.Contains(t, logged.String(), "from=0 to=100")
	_, files := r.snapshot()
	require.Empty(t, files, "nothing is left of it")
}

// No message is deleted while a replica that may have its reference does not answer.
func TestReferencesThatMayComeBackAreWaitedFor(t *testing.T) {
	r, file := chunked(t, 100, nil)
	was := r.change(file, 100)
	r.repairs(maintain.ErrUnsure)
	a, _ := r.submit(api.Request{Call: &api.Receive{Max: 16}})
	r.settle()
	require.ErrorAs(t, a.err, new(*msgindex.DamageError))
	require.Zero(t, r.m.Stats().Quarantined.Load())
	require.EqualValues(t, 16, r.status().Inactive)
	f, err := r.fs.OpenFile(file, os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(was, 0)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	r.pass(time.Minute)
	require.ElementsMatch(t, numbers(100), r.drain())
}

// A dead letter without a reference is removed when it becomes the first of the transfer list.
func TestDeadLettersWithoutReferencesAreForgotten(t *testing.T) {
	r, file := chunked(t, 70, func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyReceives, MaxReceiveCount: 1}
	})
	require.Len(t, r.receive(3), 3)
	r.pass(31 * time.Second)
	r.receive(1) // the three are dead by now
	r.restart()
	r.change(file, 100)
	r.repairs(maintain.ErrLost)
	for range 3 {
		require.Empty(t, r.do(api.Request{Call: &api.TransferList{Max: 10}}).Messages)
		r.settle()
	}
	require.EqualValues(t, 3, r.m.Stats().Quarantined.Load())
}
