package frontend

import (
	"net/mail"
	"net/url"
	"strconv"
	"strings"
	"unicode"

	"github.com/opencmq/cmq/internal/api"
)

// ParseProtocol finds a protocol by name, or returns ErrProtocol. It ignores case, because the published documentation spells the
// names in several ways.
func ParseProtocol(name string) (api.Protocol, *api.Error) {
	switch p := api.Protocol(strings.ToLower(name)); p {
	case api.ProtocolHTTP, api.ProtocolQueue, api.ProtocolMail, api.ProtocolSMS, api.ProtocolFunction:
		return p, nil
	}
	return "", api.ErrProtocol
}

// CheckEndpoint checks the syntax of a subscription's endpoint for the protocol. It returns ErrEndpointSpace for a URL that contains
// whitespace, ErrParameterRange for an endpoint that is too long, and ErrEndpointFormat for any other malformed endpoint. Whether
// the server may connect to the address is decided at each delivery, because DNS names can change their addresses.
func CheckEndpoint(l *api.Limits, protocol api.Protocol, endpoint string) *api.Error {
	if len(endpoint) > l.EndpointLength {
		return api.ErrParameterRange("endpoint")
	}
	switch protocol {
	case api.ProtocolHTTP, api.ProtocolFunction:
		return checkURL(endpoint)
	case api.ProtocolQueue:
		if api.ValidQueueName(endpoint) {
			return nil
		}
	case api.ProtocolMail:
		if a, err := mail.ParseAddress(endpoint); err == nil && a.Address == endpoint {
			return nil
		}
	case api.ProtocolSMS:
		if isPhoneNumber(endpoint) {
			return nil
		}
	}
	return api.ErrEndpointFormat
}

// errMaskedEndpoint refuses a URL that was copied from a response or an export.
var errMaskedEndpoint = api.ErrEndpointFormat.Because(
	"the URL has %s in the place of a credential; write the real credential there", api.Mask)

// checkURL requires the scheme http or https, a host, and a valid port if one is given. It refuses a fragment, because a fragment is
// never sent.
func checkURL(endpoint string) *api.Error {
	if strings.ContainsFunc(endpoint, unicode.IsSpace) {
		return api.ErrEndpointSpace
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.Fragment != "" {
		return api.ErrEndpointFormat
	}
	if api.IsMasked(endpoint) {
		return errMaskedEndpoint
	}
	if text := u.Port(); text != "" {
		if port, err := strconv.ParseUint(text, 10, 16); err != nil || port == 0 {
			return api.ErrEndpointFormat
		}
	}
	return nil
}

// isPhoneNumber reports whether text is an optional "+" followed by 3 to 15 digits. 15 is the maximum in E.164.
func isPhoneNumber(text string) bool {
	digits := strings.TrimPrefix(text, "+")
	return len(digits) >= 3 && len(digits) <= 15 && strings.Trim(digits, "0123456789") == ""
}
