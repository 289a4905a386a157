package cmqtcp

import (
	"encoding/binary"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// slowBackend fails every call after a second, whether or not it was cancelled.
type slowBackend struct {
	stalledBackend
	calls sync.WaitGroup
}

func (s *slowBackend) Start(_ api.Caller, _, _ string, _ api.Call, done func(*api.Reply, error)) api.Pending {
	s.calls.Go(func() {
		<-time.After(time.Second)
		done(nil, api.ErrHeapFull)
	})
	return api.Answered{}
}

// newTightRig has room for the copies of two messages of 1 MiB.
func newTightRig(t *testing.T) (*rig, *frontend.Memory) {
	memory := &frontend.Memory{Buffers: frontend.NewPool(8 << 20), Copies: frontend.NewPool(8 << 20)}
	backend := new(slowBackend)
	t.Cleanup(backend.calls.Wait)
	return newRig(t, func(c *Config) { c.Backend, c.Memory = frontend.NewBackend(backend), memory }), memory
}

var largestBody = strings.Repeat("x", 1<<20)

func TestSendWithoutMemoryIsRefusedAndOtherRequestsPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, memory := newTightRig(t)
		for range 2 {
			r.login().send(sendTo(1, "jq", largestBody))
		}
		synctest.Wait()
		c, began := r.login(), time.Now()
		c.send(sendTo(1, "jq", largestBody))
		c.send(publishTo(2, "jt", largestBody))
		c.burst(sendTo(3, "jq", "small"), receiveFrom(4, "jq", 0))
		require.Zero(t, time.Since(began), "the reader does not wait")
		for _, answer := range c.answers(2) {
			require.Equal(t, result(frontend.ErrNoRequestMemory), text(answer))
		}
		for _, answer := range c.answers(2) {
			require.Equal(t, result(api.ErrHeapFull), text(answer))
		}
		synctest.Wait()
		require.Zero(t, memory.Reserved())
	})
}

func TestConnectionWaitsForItsOwnSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newTightRig(t)
		c, began := r.login(), time.Now()
		for i := range 6 {
			c.send(sendTo(int64(i), "jq", largestBody))
		}
		for _, answer := range c.answers(6) {
			require.Equal(t, result(api.ErrHeapFull), text(answer))
		}
		require.Equal(t, 3*time.Second, time.Since(began))
	})
}

// Its client would not see a refusal. The sends before it keep their memory, although their clients have left.
func TestOneWaySendWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, memory := newTightRig(t)
		for range 3 {
			send := sendTo(1, "jq", largestBody)
			send.IsOneway = proto.Int32(1)
			c := r.login()
			c.send(send)
			c.conn.Close()
			synctest.Wait()
		}
		require.Greater(t, memory.Reserved(), int64(4<<20))
		synctest.Sleep(time.Second)
		require.EqualValues(t, 2<<20+requestOverhead, memory.Reserved())
		synctest.Sleep(time.Second)
		require.Zero(t, memory.Reserved())
	})
}

func TestIncompleteFramesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := &frontend.Memory{Buffers: frontend.NewPool(1 << 20), Copies: frontend.NewPool(1 << 20)}
		r := newRig(t, func(c *Config) { c.Memory = memory })
		const length = 60_000
		start := make([]byte, length-1)
		binary.LittleEndian.PutUint32(start[2:], length)
		for range 20 {
			_, err := r.login().conn.Write(start)
			require.NoError(t, err)
		}
		synctest.Wait()
		require.EqualValues(t, 13*length, memory.Reserved())
		require.Zero(t, r.login().call(sendTo(1, "jq", "small")).GetResult())
	})
}

func TestReadersBeyondTheLimitGetSmallChunks(t *testing.T) {
	var p chunks
	var last []byte
	for range maxChunks {
		last = p.get()
		require.Len(t, last, chunkSize)
	}
	small := p.get()
	require.Len(t, small, smallChunkSize)
	p.put(small)
	require.Len(t, p.get(), smallChunkSize)
	p.put(last)
	require.Len(t, p.get(), chunkSize)
}
