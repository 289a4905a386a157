package guard

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/clock"
)

// These tests only ask the guard. They connect to none of the addresses.

func TestAddressesOfNodesAreRefusedOnEveryPortUnlessAllowed(t *testing.T) {
	hosts := func() []string { return []string{"203.0.114.1", "2a00:0:0:1::1"} }
	allow, err := ParseAllowed([]string{"10.0.0.0/8"})
	require.NoError(t, err)
	g := New(Config{Allow: allow, NodeHosts: hosts})
	for _, at := range []string{"203.0.114.1:80", "203.0.114.1:443", "[::ffff:203.0.114.1]:1", "[2a00:0:0:1::1]:9100"} {
		require.ErrorIs(t, g.Check(netip.MustParseAddrPort(at)), ErrRefused, at)
	}
	require.NoError(t, g.Check(netip.MustParseAddrPort("203.0.114.2:443")))
	node := netip.MustParseAddrPort("203.0.114.1:443")
	require.ErrorContains(t, g.Check(node), "push.allow: ['10.0.0.0/8', '203.0.114.1']")

	allow, err = ParseAllowed([]string{"203.0.114.1"})
	require.NoError(t, err)
	require.NoError(t, New(Config{Allow: allow, NodeHosts: hosts}).Check(node))
}

func TestNamesOfNodesAreResolvedOnceInAnInterval(t *testing.T) {
	now := clock.NewOffset()
	resolver := names(t, "203.0.114.1", "203.0.114.2", "203.0.114.3")
	hosts := []string{"one.example.", "one.example."}
	g := New(Config{NodeHosts: func() []string { return hosts }, Resolver: resolver, Clock: now})
	refused := func() (all []string) {
		for _, ip := range []string{"203.0.114.1", "203.0.114.2", "203.0.114.3"} {
			if g.Check(netip.MustParseAddrPort(ip+":443")) != nil {
				all = append(all, ip)
			}
		}
		return all
	}
	require.Equal(t, []string{"203.0.114.1"}, refused())
	now.Jump(resolveInterval)
	require.Equal(t, []string{"203.0.114.2"}, refused())

	hosts = []string{"two.example."}
	require.Equal(t, []string{"203.0.114.3"}, refused(), "a new node counts at once")

	resolver.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("DNS is down") }
	now.Jump(resolveInterval)
	require.Equal(t, []string{"203.0.114.3"}, refused())
}

func TestOnlyAddressesOfThisMachineCanBeBound(t *testing.T) {
	require.True(t, canBind(netip.MustParseAddr("127.0.0.1")))
	require.False(t, canBind(netip.MustParseAddr("203.0.113.1")))
}
