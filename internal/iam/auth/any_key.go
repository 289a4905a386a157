package auth

import (
	"bytes"
	"net/netip"
	"net/url"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// substitute returns the principal of Config.AnyKey for a request that names no key, or an unknown key. Otherwise it returns nil.
// A temporary key whose rule was deleted is unknown too, but must not gain permissions by that.
func (v *Verifier) substitute(keyID []byte, foreignPage bool) *Principal {
	if v.config.AnyKey == "" || foreignPage || api.IsTemporaryID(string(keyID)) {
		return nil
	}
	if _, known := v.config.Keys.Key(string(keyID)); known || v.mayExist(string(keyID)) {
		return nil
	}
	cached, known := v.lookup([]byte(v.config.AnyKey))
	if !known {
		return nil
	}
	principal, _ := v.principal(cached) // nil if that key is disabled
	return principal
}

// FromForeignPage reports whether a browser may have sent a request for a page on the Internet. Such a request always needs a real key, so
// that a web page cannot use the server on a developer's machine. header returns the value of a header, whose name is in lower case.
//
// Browsers send Sec-Fetch-Site only to loopback addresses and over TLS. A page can avoid it with a public name that resolves to a loopback
// address (DNS rebinding), so browsers must also use a local name.
func FromForeignPage[Text string | []byte](host string, header func(name string) Text) bool {
	origin, browser := string(header("origin")), bytes.HasPrefix([]byte(header("user-agent")), []byte("Mozilla/"))
	return string(header("sec-fetch-site")) == "cross-site" || origin != "" && !isLocalURL(origin) || browser && !isLocalURL("http://"+host)
}

// isLocalURL reports whether the host of a URL is one that no site on the Internet can have.
func isLocalURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return false
	}
	if ip, err := netip.ParseAddr(u.Hostname()); err == nil {
		return ip.IsLoopback() || ip.IsPrivate()
	}
	return !strings.Contains(u.Hostname(), ".") || strings.HasSuffix(u.Hostname(), ".localhost")
}
