package link

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/base/expiry"
)

const (
	// keepAliveInterval is how often a frame is written to each connection. readTimeout is how long a connection may deliver
	// nothing, and is longer than TCP takes to send a packet for the fourth time.
	keepAliveInterval = time.Second
	readTimeout       = 4 * time.Second
)

// channelID selects a channel of a session. The numbers are part of the protocol.
type channelID uint8

const (
	channelControl channelID = iota // heartbeats, and small calls that must not be delayed
	channelRequests
	channelBulk
	channelSync
	channelAsync
	numChannels
)

// channelConfigs gives the number of connections of each channel. With duplicate, a message of a single frame is sent on all of
// them, so that a lost packet causes no delay. Otherwise each frame uses one connection, which carries about 0.7 MB/s at a round
// trip of 20 ms and 1 % loss. A full link carries no duplicates of data (duplicates.go).
var channelConfigs = [numChannels]struct {
	queues    int
	duplicate bool
}{channelControl: {2, true}, channelRequests: {2, true}, channelBulk: {2, false}, channelSync: {2, true}, channelAsync: {8, false}}

func (s Service) channelID() channelID {
	switch s {
	case Requests:
		return channelRequests
	case Metadata, MetadataChanges, Reports:
		return channelBulk
	}
	return channelControl
}

// session is the set of connections between a calling node and a called node. It is usable from its first connection on: frames are
// queued until their connection exists.
type session struct {
	l        *Link
	number   uint64
	addr     string // of the other end
	channels [numChannels]*channel
	ctx      context.Context
	end      context.CancelCauseFunc
	opened   atomic.Bool // see isOpen

	// Only at the calling node:
	lastHeartbeat atomic.Int64
	unhealthy     atomic.Bool
	peerClock     expiry.PeerClock
	backlogs      [numChannels]backlog
}

// isOpen reports whether this site has accepted the other. With Config.Open, that takes a successful call of Pairs.
func (s *session) isOpen() bool { return s.l.cfg.Open == nil || s.opened.Load() }

var errRetired = errors.New("this node has stopped using these connections to the other site")

func (l *Link) newSession(p *pairing, number uint64, addr string, deliver func(channelID, message)) *session {
	s := &session{l: l, number: number, addr: addr}
	s.ctx, s.end = context.WithCancelCause(p.ctx)
	for w := range numChannels {
		s.channels[w] = newChannel(s, w, func(m message) { deliver(w, m) })
	}
	return s
}

// hello is the first thing that the calling node sends on each connection. The hello with channel 0 and connection 0 creates the
// session, and is answered by one byte: kindHealthy or kindUnhealthy. No other hello creates a session, so duplicates of delivered
// frames cannot reach a new session that has forgotten those frames.
//
//	session number u64 | channel u8 | connection u8
type hello struct {
	session   uint64
	channelID channelID
	conn      uint8
}

func (h hello) first() bool { return h.channelID == 0 && h.conn == 0 }

func (h hello) encode() []byte {
	return append(binary.LittleEndian.AppendUint64(nil, h.session), byte(h.channelID), h.conn)
}

func readHello(r io.Reader) (h hello, err error) {
	var b [10]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return h, err
	}
	h = hello{binary.LittleEndian.Uint64(b[:]), channelID(b[8]), b[9]}
	if h.channelID >= numChannels || int(h.conn) >= channelConfigs[h.channelID].queues {
		return h, errors.New("the other site sent an invalid connection number while connecting on the site link")
	}
	return h, nil
}

// run carries frames over a connection until the session ends. If the connection fails, it ends the session.
func (s *session) run(conn *tls.Conn, h hello) {
	defer conn.NetConn().Close()
	b := s.channels[h.channelID]
	st := b.queues[h.conn]
	if !st.connected.CompareAndSwap(false, true) {
		return
	}
	s.l.conns.Add(1)
	defer s.l.conns.Add(-1)
	s.l.wg.Go(func() {
		s.end(st.write(s.ctx, conn))
	})
	defer context.AfterFunc(s.ctx, func() { conn.NetConn().Close() })()
	for r := bufio.NewReader(deadlineReader{conn}); ; {
		f, err := readFrame(r)
		if err == nil {
			if s.isOpen() {
				s.l.lastReceived.Store(s.l.now())
			}
			err = b.receive(f)
		}
		if err != nil {
			s.end(err)
			return
		}
	}
}

// deadlineReader fails a read when the connection has delivered nothing for readTimeout.
type deadlineReader struct{ conn net.Conn }

func (p deadlineReader) Read(b []byte) (int, error) {
	if err := p.conn.SetReadDeadline(time.Now().Add(readTimeout)); err != nil {
		return 0, err
	}
	return p.conn.Read(b)
}

// countingConn adds the bytes of a connection to the link's traffic counters.
type countingConn struct {
	net.Conn
	l *Link
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.l.traffic.receivedWire.Add(uint64(n))
	return n, err
}

func (c countingConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.l.traffic.sentWire.Add(uint64(n))
	return n, err
}
