package transport

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytes(t *testing.T) {
	h := hello{version: helloVersion, kind: bulk, cluster: 4, from: 5, to: 6}
	golden.Bytes(t, "hello to another node", helloVersion, h.encode())
	m := fullMessage(3)
	m.Request.Kind = fetch.Status + 1 // the example has a kind that is now reserved
	golden.Bytes(t, "message to another node", helloVersion, encodeFrame(t, m))
}

func TestBytesOfARequestWithAnExpiryTime(t *testing.T) {
	now := time.Unix(1, 0)
	e := encoder{peerClock: new(expiry.PeerClock)}
	e.peerClock.Observe(5, now)
	require.NoError(t, e.item(&item{typ: typeRequest, id: 1, payload: []byte("b"), call: &pendingCall{expires: now}}))
	golden.Bytes(t, "request to another node with an expiry time", helloVersion, e.buf)
}
