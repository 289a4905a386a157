package guard

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// A connection to a node's own machine passes no outer firewall, and one from another node is often trusted. So the
// public addresses of the nodes are refused like private ones.

const (
	// resolveInterval is how long the addresses of the nodes' names are used. Without it, each new connection would
	// cost a DNS query for every node.
	resolveInterval = time.Minute
	// resolveTimeout limits how long new connections wait for those queries.
	resolveTimeout = 2 * time.Second
)

// local reports whether the address is one of this machine's.
func local(ip netip.Addr) bool {
	if ip.IsLoopback() || ip.IsUnspecified() {
		return true
	}
	all, err := net.InterfaceAddrs()
	if err != nil { // as in a sandbox without netlink sockets
		return canBind(ip)
	}
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip.AsSlice())
	})
}

// canBind reports whether a socket can have the address. local does not rely on it alone, because a machine can be
// configured to allow every address.
func canBind(ip netip.Addr) bool {
	socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err != nil {
		return false
	}
	socket.Close()
	return true
}

// isNodeAddr reports whether one of Config.NodeHosts is this address, or resolves to it.
func (g *Guard) isNodeAddr(ip netip.Addr) bool {
	if g.cfg.NodeHosts == nil {
		return false
	}
	isSame := func(other netip.Addr) bool { return other.Unmap().WithZone("") == ip }
	var names []string
	for _, host := range g.cfg.NodeHosts() {
		literal, err := netip.ParseAddr(host)
		if err != nil {
			names = append(names, host)
		} else if isSame(literal) {
			return true
		}
	}
	if g.cfg.Dial != nil { // such a network has no names
		return false
	}
	slices.Sort(names)
	return slices.ContainsFunc(g.nodes.addrsOf(slices.Compact(names), g.cfg.Resolver, g.cfg.Clock), isSame)
}

// resolvedNames remembers the addresses of the nodes' host names.
type resolvedNames struct {
	mu     sync.Mutex              // held during the queries, so that no connection is judged without their results
	byName map[string][]netip.Addr // has a key for each name of the last queries, even if its query failed
	at     time.Time               // when the last queries ended
}

// addrsOf returns the addresses of the names, which must be sorted and distinct. If the query for a name fails, the
// name keeps its earlier addresses. resolver may be nil.
func (r *resolvedNames) addrsOf(names []string, resolver *net.Resolver, c clock.Clock) []netip.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(names, slices.Sorted(maps.Keys(r.byName))) || clock.Since(c, r.at) >= resolveInterval {
		r.resolveLocked(names, resolver, c)
	}
	return slices.Concat(slices.Collect(maps.Values(r.byName))...)
}

func (r *resolvedNames) resolveLocked(names []string, resolver *net.Resolver, c clock.Clock) {
	ctx, cancel := clock.WithTimeout(context.Background(), c, resolveTimeout)
	defer cancel()
	found := make([][]netip.Addr, len(names))
	var queries sync.WaitGroup
	for i, name := range names {
		queries.Go(func() {
			addrs, err := resolver.LookupNetIP(ctx, "ip", name)
			if err != nil {
				addrs = r.byName[name]
			}
			found[i] = addrs
		})
	}
	queries.Wait()
	r.byName = make(map[string][]netip.Addr)
	for i, name := range names {
		r.byName[name] = found[i]
	}
	r.at = clock.Instant(c)
}
