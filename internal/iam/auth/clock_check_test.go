package auth

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// wrongClock is a ClockCheck that records the observed timestamps.
type wrongClock []bool

func (c *wrongClock) ObserveTimestamp(accepted bool) { *c = append(*c, accepted) }

func (c *wrongClock) Wrong() bool { return true }

func TestOnlyValidSignaturesAreEvidenceAboutTheClock(t *testing.T) {
	var observed wrongClock
	v := sigV4Verifier(newYear.Add(time.Hour))
	v.config.ClockCheck = &observed

	changed := signedExample()
	changed.Body = nil
	_, _, err := v.VerifySigV4(changed)
	require.Error(t, err)
	h := http.Header{}
	h.Set("X-TC-Timestamp", "1700000000")
	h.Set("Authorization", "TC3-HMAC-SHA256 Credential=AKIDtest/2023-11-14/cmq/tc3_request, "+
		"SignedHeaders=content-type;host, Signature=00")
	_, refusal := v.VerifyHeaders(&HeaderRequest{Method: "POST", Header: h.Get})
	require.Same(t, api.ErrTryAnotherNode, refusal)
	require.Empty(t, observed)

	_, _, err = v.VerifySigV4(signedExample())
	require.Same(t, api.ErrTryAnotherNode, err)
	v.config.Clock = func() time.Time { return newYear }
	_, _, err = v.VerifySigV4(signedExample())
	require.NoError(t, err)
	require.Equal(t, wrongClock{false, true}, observed)
}
