package frontend

import (
	"log/slog"
	"sync/atomic"
	"time"
)

// DefaultMaxConns is a port's limit on connections if the node has enough memory.
const DefaultMaxConns = 20_000

// A busy connection has stacks, an unreserved buffer and a socket, and with TLS the buffers for its records. The test
// TestOverloadUnderMemoryLimit fills both client ports with such connections.
const (
	budgetWithoutConns = 256 << 20 // for caches, requests and the runtime
	budgetPerConn      = 56 << 10  // for one connection at each port
	budgetPerTLSConn   = 128 << 10
	minConns           = 1000
)

// MaxConns lowers a port's limit on connections to what the node's budget allows. A budget of 0 allows any number.
func MaxConns(limit int, budget int64, offersTLS bool) int {
	if budget == 0 {
		return limit
	}
	each := int64(budgetPerConn)
	if offersTLS {
		each = budgetPerTLSConn
	}
	return int(min(int64(limit), max((budget-budgetWithoutConns)/each, minConns)))
}

// ConnLimitLog logs that a port is at its limit on connections, at most once a minute. It is safe for concurrent use.
type ConnLimitLog struct {
	quietTill atomic.Int64 // a time.Duration of the monotonic clock
}

// Reached is called for each connection that arrives at the limit. now is the monotonic time.
func (l *ConnLimitLog) Reached(log *slog.Logger, now time.Duration, port string, limit int) {
	quietTill := l.quietTill.Load()
	if int64(now) < quietTill {
		return
	}
	isFirst := l.quietTill.CompareAndSwap(quietTill, int64(now+time.Minute))
	if isFirst {
		log.Warn("a client port is at its connection limit, and evicts or refuses connections; "+
			"use fewer connections, more nodes or more memory", "port", port, "max_connections", limit)
	}
}
