package httpcall

import (
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/proxy"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// Config configures a Port. Only Audit, Requests and Proxies may be omitted.
type Config struct {
	Verifier *auth.Verifier
	Quotas   *quota.Limiter
	Polls    *frontend.Polls
	Audit    *frontend.AuditBuffer
	Requests *frontend.RequestCounts
	Proxies  proxy.Trusted // the proxies whose X-Forwarded-For headers are trusted
	Clock    clock.Clock   // for the delay of responses to requests that exceed a quota
	Logger   *slog.Logger

	CallTimeout   time.Duration // for Backend calls other than polls
	MaxPollWait   time.Duration // the longest wait that a queue can be configured with
	Memory        *frontend.Memory
	Replies       frontend.ReplyLimits
	MaxConns      int // at this limit, new connections evict unauthenticated ones and long polls
	MaxConnsPerIP int

	// Gate is for verifying and decoding requests, for parsing and testing filter policies, and for the node's searches.
	// With a gate for each kind of work, one account could occupy all processors. If it is nil, the port creates one.
	Gate *Gate
}

// Port holds what the protocols on one HTTP port share. It is safe for concurrent use.
type Port struct {
	Config

	replies     *frontend.ReplyMemory
	conns       connTracker
	limitLog    frontend.ConnLimitLog
	timers      sync.Pool    // stopped timers
	lastFailure atomic.Int64 // Unix seconds of the last logged failure, see Call.LogFailure
}

// NewPort creates a Port.
func NewPort(config Config) *Port {
	if config.Gate == nil {
		config.Gate = NewGate()
	}
	return &Port{
		Config: config, replies: frontend.NewReplyMemory(config.Replies, config.Clock),
		conns: connTracker{quotas: config.Quotas, all: make(map[net.Conn]*trackedConn), perIP: make(map[netip.Addr]int)},
	}
}

// Reserved returns the bytes that the node's requests and the port's unread replies take.
func (p *Port) Reserved() int64 { return p.Memory.Reserved() + p.replies.Unread() }

// Protocol is a front end that shares the port with CMQ's API.
type Protocol interface {
	// Accepts reports whether the request belongs to this protocol. It must not modify the request.
	Accepts(r *http1.Request) bool
	// MaxBody returns the maximum size of a body. It applies to the requests that Accepts accepts without their bodies.
	MaxBody() int
	// Begin starts a request that Accepts has accepted; see http1.Handler.
	Begin(peer Peer, r *http1.Request, first bool) http1.Call
}

// ClientUsesTLS reports whether a request has come over TLS on all of its way that this node knows. A trusted proxy may
// terminate TLS, or may say that its own client has none.
func (p *Port) ClientUsesTLS(conn net.Conn, headers http1.Headers) bool {
	proto := headers.Last("x-forwarded-proto")
	if proto != nil && p.Proxies.Contains(proxy.RemoteAddr(conn).Addr()) {
		return string(proto) == "https"
	}
	return !frontend.IsPlaintext(conn)
}
