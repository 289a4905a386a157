package guard

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Allowed are address ranges that deliveries may go to although they are refused by default.
type Allowed []netip.Prefix

// ParseAllowed parses ranges such as "10.0.0.0/8" and "fd00::/8", and single addresses.
func ParseAllowed(list []string) (Allowed, error) {
	var out Allowed
	for _, s := range list {
		s = strings.TrimSpace(s)
		p, err := netip.ParsePrefix(s)
		if err != nil {
			a, addrErr := netip.ParseAddr(s)
			if addrErr != nil || a.Zone() != "" {
				return nil, fmt.Errorf("%q, which is neither a range of addresses, such as 10.0.0.0/8 or fd00::/8, nor an address", s)
			}
			p = netip.PrefixFrom(a, a.BitLen())
		}
		if p.Addr().Is4In6() {
			if p.Bits() < 96 {
				return nil, fmt.Errorf("%q, which mixes IPv4 and IPv6; write it as a plain IPv4 range", s)
			}
			p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
		}
		out = append(out, p.Masked())
	}
	return out, nil
}

func (a Allowed) holds(ip netip.Addr) bool {
	return slices.ContainsFunc(a, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// settingWith returns the line of a configuration file that allows these ranges and one more address.
func (a Allowed) settingWith(ip netip.Addr) string {
	var quoted []string
	for _, p := range a {
		quoted = append(quoted, "'"+p.String()+"'")
	}
	return "push.allow: [" + strings.Join(append(quoted, "'"+ip.String()+"'"), ", ") + "]"
}

// special are the ranges outside the public Internet, according to the IANA registries. In IPv6 only 2000::/3 is allocated, so
// ranges outside it are listed only to give them a name.
var special = ranges(`
	0.0.0.0/8          this host
	10.0.0.0/8         private
	100.64.0.0/10      shared by a carrier's customers
	127.0.0.0/8        loopback
	168.63.129.16/32   cloud metadata, though the address is public
	169.254.0.0/16     link-local, also cloud metadata
	172.16.0.0/12      private
	192.0.0.0/24       protocol assignments
	192.0.2.0/24       documentation
	192.88.99.0/24     6to4 relays
	192.168.0.0/16     private
	198.18.0.0/15      benchmarks
	198.51.100.0/24    documentation
	203.0.113.0/24     documentation
	224.0.0.0/4        multicast
	240.0.0.0/4        reserved, and broadcast
	::/128             unspecified
	::1/128            loopback
	::/96              IPv4-compatible
	64:ff9b::/96       NAT64
	64:ff9b:1::/48     NAT64
	100::/64           discard
	2001::/32          Teredo
	2001::/23          protocol assignments
	2001:db8::/32      documentation
	2002::/16          6to4
	3fff::/20          documentation
	5f00::/16          segment routing
	fc00::/7           unique local
	fe80::/10          link-local
	fec0::/10          site-local
	ff00::/8           multicast`)

type namedRange struct {
	netip.Prefix
	name string
}

func ranges(table string) (out []namedRange) {
	for line := range strings.Lines(table) {
		if prefix, name, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			out = append(out, namedRange{netip.MustParsePrefix(prefix), strings.TrimSpace(name)})
		}
	}
	return out
}

var (
	globalIPv6 = netip.MustParsePrefix("2000::/3")
	isatap     = [4]byte{0, 0, 0x5e, 0xfe} // bytes 8 to 11; the first may also be 2
)

// specialRangeName returns the purpose of the special range that contains the address, or "" for an ordinary public address.
func specialRangeName(ip netip.Addr) string {
	for _, r := range special {
		if r.Contains(ip) {
			return r.name
		}
	}
	if ip.Is6() {
		b := ip.As16()
		switch {
		case !globalIPv6.Contains(ip):
			return "unallocated"
		case [4]byte{b[8] &^ 2, b[9], b[10], b[11]} == isatap:
			return "ISATAP"
		}
	}
	return ""
}
