package alarm

import (
	"slices"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// certificateNotice is how long before the expiry of a long-lived certificate the warnings begin.
const certificateNotice = 14 * day

// CertificateCountsDown reports whether api.MetricCertificateExpiresIn includes a certificate. A certificate that lasts
// less than eight weeks counts only in the last quarter of its lifetime, because tools renew it when a half or a third
// is left. begins is zero if it is unknown.
func CertificateCountsDown(begins, expires, now time.Time) bool {
	quarter := expires.Sub(begins) / 4
	return begins.IsZero() || quarter >= certificateNotice*time.Second || expires.Sub(now) < quarter
}

// CertificateExpiresSoon reports whether a certificate raises the built-in alarm certificate-expiring.
func CertificateExpiresSoon(begins, expires, now time.Time) bool {
	return CertificateCountsDown(begins, expires, now) && expires.Sub(now) < certificateNotice*time.Second
}

// CertificateViolates reports whether a threshold that an operator has chosen applies to the seconds that a node's
// certificate has left. The certificate then counts even before its last quarter.
func CertificateViolates(stored []*api.AlarmRule, node api.NodeID, left float64) bool {
	subject := &api.Subject{Scope: api.ScopeNode, Name: strconv.Itoa(int(node))}
	return slices.ContainsFunc(stored, func(r *api.AlarmRule) bool {
		isDefault := IsBuiltIn(r.Name) && r.Threshold == certificateNotice
		covers := Covers(r, subject) || Covers(r, &api.Subject{Scope: api.ScopeCluster})
		return r.Metric == api.MetricCertificateExpiresIn && !isDefault && covers && Violated(r, left)
	})
}
