package certs

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// validFor is a fake certificate with the given validity period.
type validFor [2]time.Time

func (v validFor) NotBefore() time.Time { return v[0] }

func (v validFor) Expires() time.Time { return v[1] }

func (v validFor) Reload() (bool, error) { return false, nil }

// TestCertificateOutsideItsValidity checks that a starting node reports such a certificate, and mentions that its clock may be
// wrong.
func TestCertificateOutsideItsValidity(t *testing.T) {
	now := time.Now()
	c := validFor{now.Add(-time.Hour), now.Add(time.Hour)}
	require.Empty(t, validityProblem(c, now))
	require.Contains(t, validityProblem(c, now.Add(2*time.Hour)), "has expired")
	require.Contains(t, validityProblem(c, now.Add(-2*time.Hour)), "not valid yet; correct this machine's clock")
}
