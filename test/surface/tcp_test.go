//go:build integration

package surface

import (
	"fmt"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/cmqtcp"
	"github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/test/support/loopback"
)

// TestSurfaceOfTCP lists the commands that the TCP front end accepts, and the fields of its frames, from the protobuf definitions
// that its own tests use.
func TestSurfaceOfTCP(t *testing.T) {
	t.Parallel()
	lines := messages("", tcppb.File_cmq_proto.Messages())
	c := dialTCP(t, keys, "i")
	for _, from := range []int32{1000, 10000} {
		for cmd := from; cmd < from+100; cmd++ {
			if c.knows(cmd) {
				lines = append(lines, fmt.Sprint("command ", cmd))
			}
		}
	}
	keep(t, "tcp.txt", lines)
}

func messages(in string, all protoreflect.MessageDescriptors) (lines []string) {
	for i := range all.Len() {
		m := all.Get(i)
		for j := range m.Fields().Len() {
			f := m.Fields().Get(j)
			of := f.Kind().String()
			if f.Message() != nil {
				of = string(f.Message().Name())
			}
			lines = append(lines, fmt.Sprintf("%s%s: %d %s, %s %s", in, m.Name(), f.Number(), f.Name(), f.Cardinality(), of))
		}
	}
	return lines
}

// This type holds a TCP front end and its address.
type tcpFrontend struct {
	*cmqtcp.Server
	addr string
}

func listenTCP(t *testing.T, backend *frontendtest.Backend, keys auth.Keys) tcpFrontend {
	log := slog.New(slog.DiscardHandler)
	producers := frontend.NewProducers(frontendtest.Node, backend, nil, log)
	front := cmqtcp.New(cmqtcp.Config{Backend: frontend.NewBackend(backend), Keys: keys, Producers: producers, Logger: log})
	l, err := loopback.Listen()
	require.NoError(t, err)
	go front.Serve(l)
	t.Cleanup(func() {
		l.Close()
		front.Shutdown(t.Context())
		producers.Close()
	})
	return tcpFrontend{front, l.Addr().String()}
}

// frames is a logged-in connection to a TCP front end.
type frames struct {
	t *testing.T
	net.Conn
}

func dialTCP(t *testing.T, keys auth.Keys, id string) *frames {
	return dialTCPAt(t, listenTCP(t, frontendtest.New(t, clock.Real()), keys), id)
}

func dialTCPAt(t *testing.T, front tcpFrontend, id string) *frames {
	conn, err := net.Dial("tcp", front.addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	c := &frames{t, conn}
	c.send(&tcppb.CMQProto{Cmd: proto.Int32(1020), Seqno: proto.Int64(1), TcpAuth: &tcppb.Auth{
		SecretId: &id, ClientId: new("c"), SignatureMethod: new("sha256"), Signature: new(auth.SignConnect("c", id, "k", true)),
	}})
	require.Zero(t, c.next().GetResult())
	return c
}

func (c *frames) send(m *tcppb.CMQProto) {
	frame, err := tcppb.Frame(m)
	require.NoError(c.t, err)
	_, err = c.Write(frame)
	require.NoError(c.t, err)
}

func (c *frames) next() *tcppb.CMQProto {
	_, m, err := tcppb.Read(c)
	require.NoError(c.t, err)
	return m
}

// knows reports whether the server supports a command. It sends the command without a body, followed by an unknown command. The
// server rejects unknown commands in order.
func (c *frames) knows(cmd int32) bool {
	c.send(&tcppb.CMQProto{Cmd: &cmd, Seqno: proto.Int64(1)})
	c.send(&tcppb.CMQProto{Cmd: proto.Int32(1), Seqno: proto.Int64(2)})
	known := true
	for {
		switch answer := c.next(); {
		case answer.GetSeqno() == 2:
			return known
		case int(answer.GetResult()) == api.ErrAction("").Module:
			known = false
		}
	}
}
