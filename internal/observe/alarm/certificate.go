package alarm

import "time"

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
