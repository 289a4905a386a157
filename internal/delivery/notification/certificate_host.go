package notification

import (
	"regexp"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// CertificateHostAttribute is the stored attribute of a subscription that replaces the host in SigningCertURL. It is an
// extension of cmq. AWS's SDK for .NET parses an envelope only if that URL is on Amazon's host, even if the program never
// downloads the certificate. Omitting the URL is no remedy, because older versions of that SDK require it.
const CertificateHostAttribute = "CmqSigningCertHost"

var hostAndPort = regexp.MustCompile(`^[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)*(:[0-9]{1,5})?$`)

// ValidCertificateHost reports whether text is a host name with an optional port.
func ValidCertificateHost(text string) bool {
	const maxLength = 253 + len(":65535") // DNS limits the name
	return len(text) <= maxLength && hostAndPort.MatchString(text)
}

// certificateBase returns the beginning of a subscription's SigningCertURL, given that of its other links.
func certificateBase(s *api.SNSSubscription, base string) string {
	if !strings.Contains(string(s.Stored), CertificateHostAttribute) { // saves building a map for each delivery
		return base
	}
	if host := s.Stored.Map()[CertificateHostAttribute]; host != "" {
		return "https://" + host
	}
	return base
}
