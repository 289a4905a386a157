package guard

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// textPorts are the ports of line-based services, which could interpret parts of an HTTP request as their own commands. The list is
// based on the ports that browsers block.
var textPorts = []uint16{
	1, 7, 9, 11, 13, 15, 17, 19, 20, 21, 22, 23, 25, 37, 42, 43, 53, 69, 77, 79, 87, 95, 101, 102, 103, 104, 109, 110,
	111, 113, 115, 117, 119, 123, 135, 137, 139, 143, 161, 179, 389, 427, 465, 512, 513, 514, 515, 526, 530, 531, 532,
	540, 548, 554, 556, 563, 587, 601, 636, 989, 990, 993, 995, 1719, 1720, 1723, 2049, 3659, 4045, 4190, 5060, 5061,
	6000, 6379, 6566, 6665, 6666, 6667, 6668, 6669, 6679, 6697, 10080, 11211,
}

// Endpoint parses the URL of a subscription. It accepts only http and https URLs with a host. It rejects host forms that programs
// interpret differently: numbers that are not a dotted quad, non-ASCII letters (international names must be written as xn--…), and
// escapes. Errors do not include the URL, which may contain a password.
func Endpoint(raw string) (*url.URL, error) {
	if strings.ContainsFunc(raw, func(r rune) bool { return r <= ' ' || r == 0x7f || r == '\\' }) {
		return nil, fmt.Errorf("the endpoint has spaces, control characters or backslashes")
	}
	u, err := url.Parse(raw)
	if err != nil {
		return nil, fmt.Errorf("the endpoint is not a URL")
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("the endpoint's scheme is not http or https")
	}
	if u.Opaque != "" {
		return nil, fmt.Errorf("the endpoint has no // before its host")
	}
	if err := checkHost(u); err != nil {
		return nil, err
	}
	u.Fragment, u.RawFragment = "", ""
	return u, checkPort(u.Port())
}

// checkHost validates the form of the host, and removes up to two trailing dots.
func checkHost(u *url.URL) error {
	host := u.Hostname()
	if strings.HasPrefix(u.Host, "[") {
		if ip, err := netip.ParseAddr(host); err != nil || !ip.Is6() || ip.Zone() != "" {
			return fmt.Errorf("the endpoint's host is in brackets, so it must be an IPv6 address without a zone suffix")
		}
		return nil
	}
	bare := strings.TrimSuffix(strings.TrimSuffix(host, "."), ".") // earlier releases accepted two trailing dots
	if bare == "" {
		return fmt.Errorf("the endpoint has no host")
	}
	if strings.ContainsFunc(bare, func(r rune) bool { return !hostRune(r) }) {
		return fmt.Errorf("the endpoint's host has characters other than letters, digits, dots, hyphens and underscores")
	}
	if slices.Contains(strings.Split(bare, "."), "") {
		return fmt.Errorf("the endpoint's host begins with a dot, or has consecutive dots")
	}
	if len(bare) > 253 {
		return fmt.Errorf("the endpoint's host has more than 253 characters")
	}
	if endsInNumber(bare) {
		if ip, err := netip.ParseAddr(bare); err != nil || !ip.Is4() || bare != host {
			return fmt.Errorf("the endpoint's host is a number, but not an IPv4 address of four decimal parts")
		}
	}
	if port := u.Port(); port != "" {
		u.Host = net.JoinHostPort(bare, port)
	} else {
		u.Host = bare
	}
	return nil
}

func hostRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '-' || r == '_'
}

// endsInNumber reports whether resolvers may interpret the host as an address: "2130706433", "127.1", "0x7f.1", "1.2.3.4".
func endsInNumber(host string) bool {
	last := host[strings.LastIndexByte(host, '.')+1:]
	if len(last) > 1 && (last[:2] == "0x" || last[:2] == "0X") {
		return !strings.ContainsFunc(last[2:], func(r rune) bool { return !strings.ContainsRune("0123456789abcdefABCDEF", r) })
	}
	return last != "" && !strings.ContainsFunc(last, func(r rune) bool { return r < '0' || r > '9' })
}

func checkPort(port string) error {
	if port == "" {
		return nil
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return fmt.Errorf("the endpoint's port is not a number from 1 to 65535")
	}
	if slices.Contains(textPorts, uint16(n)) {
		return fmt.Errorf("the endpoint's port, %d, is reserved for a protocol other than HTTP", n)
	}
	return nil
}
