package guard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// ErrRefused means that the guard has blocked a connection. The details in the error are only for the operator and not for the
// subscriber, because they show what a name resolves to in the server's network.
var ErrRefused = errors.New("the address of the endpoint is not allowed")

// Config determines which addresses a Guard allows. The zero value allows only public addresses that are not this
// machine's.
type Config struct {
	Allow Allowed // in addition to public addresses
	// Only refuses public addresses too, unless Allow has them.
	Only bool
	// ClusterAddrs returns the addresses that this cluster listens on. They are refused regardless of Allow, because some of these
	// listeners trust every client that can reach them. An unspecified address stands for all addresses of this machine.
	// ClusterAddrs may be nil.
	ClusterAddrs func() []netip.AddrPort
	// NodeHosts returns the IP addresses and host names of the cluster's nodes. Like the addresses of this machine,
	// they are refused on every port unless Allow has them. NodeHosts may be nil.
	NodeHosts func() []string
	// Clock decides when the names of NodeHosts are resolved again. If it is nil, the real clock is used.
	Clock clock.Clock
	// Resolver is for tests. If it is nil, the machine's resolver is used.
	Resolver *net.Resolver
	// Dial replaces the machine's network, for example with one in memory. Host names are not resolved then: they are refused.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Guard decides which addresses may be connected to. It is safe for concurrent use.
type Guard struct {
	cfg   Config
	nodes resolvedNames
}

// New returns a Guard.
func New(cfg Config) *Guard {
	cfg.Clock = clock.OrReal(cfg.Clock)
	return &Guard{cfg: cfg}
}

// connectTimeout limits the time to connect, for all addresses of a name together.
const connectTimeout = 10 * time.Second

// Dial connects only to addresses that the guard allows. Its signature is that of [net.Dialer.DialContext].
func (g *Guard) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if g.cfg.Dial == nil {
		dialer := net.Dialer{Timeout: connectTimeout, KeepAlive: 30 * time.Second, Resolver: g.cfg.Resolver, ControlContext: g.Control}
		return dialer.DialContext(ctx, network, addr)
	}
	if err := g.Control(ctx, network, addr, nil); err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return g.cfg.Dial(ctx, network, addr)
}

// Control is the hook of a net.Dialer, called with the address that is about to be connected to.
func (g *Guard) Control(_ context.Context, network, address string, _ syscall.RawConn) error {
	if !strings.HasPrefix(network, "tcp") {
		return fmt.Errorf("%w: network %s", ErrRefused, network)
	}
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return fmt.Errorf("%w: %q is not an IP address", ErrRefused, address)
	}
	return g.Check(at)
}

// Check returns an error that wraps ErrRefused unless a connection to this address and port is allowed.
func (g *Guard) Check(at netip.AddrPort) error {
	ip := at.Addr().Unmap().WithZone("")
	if g.isClusterAddr(netip.AddrPortFrom(ip, at.Port())) {
		return fmt.Errorf("%w: %v is an address of this cluster", ErrRefused, at)
	}
	if g.cfg.Allow.holds(ip) {
		return nil
	}
	rangeName := specialRangeName(ip)
	switch {
	case rangeName != "":
	case g.cfg.Only:
		rangeName = "public"
	case local(ip) || g.isNodeAddr(ip):
		return fmt.Errorf("%w: %v is on the machine of a node; to allow it, give every node the setting %s",
			ErrRefused, at, g.cfg.Allow.settingWith(ip))
	default:
		return nil
	}
	err := fmt.Errorf("%w: %v (%s); push.allow lists the allowed ranges", ErrRefused, at, rangeName)
	if ip.Is4() && ip.IsPrivate() && !g.cfg.Only {
		return fmt.Errorf("%w; for local development, cmq dev --any-aws-key allows private networks", err)
	}
	return err
}

// MayRead reports whether subscribers may read a response from this address, to which the guard has allowed a
// connection. The operator of a cluster has allowed only deliveries to the addresses of Allow, and not reading from
// them. With Only, the guard is that of an account's own agent.
func (g *Guard) MayRead(at netip.AddrPort) bool {
	ip := at.Addr().Unmap().WithZone("")
	return g.cfg.Only || (at.IsValid() && specialRangeName(ip) == "" && !local(ip) && !g.isNodeAddr(ip))
}

// isClusterAddr reports whether the cluster listens on this address and port.
func (g *Guard) isClusterAddr(at netip.AddrPort) bool {
	if g.cfg.ClusterAddrs == nil {
		return false
	}
	for _, o := range g.cfg.ClusterAddrs() {
		if o.Port() != at.Port() {
			continue
		}
		if ip := o.Addr().Unmap(); ip == at.Addr() || ip.IsUnspecified() && local(at.Addr()) {
			return true
		}
	}
	return false
}
