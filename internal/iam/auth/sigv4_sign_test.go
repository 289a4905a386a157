package auth

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSignSigV4MatchesAKnownSignature(t *testing.T) {
	r, err := http.NewRequest(http.MethodPost, "http://127.0.0.1:7670/", nil)
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/x-amz-json-1.0")
	r.Header.Set("X-Amz-Target", "AmazonSQS.GetQueueUrl")
	now := time.Date(2025, 12, 31, 19, 0, 0, 0, time.FixedZone("", -5*3600))
	SignSigV4(r, []byte(`{"QueueName":"orders"}`), "AKIDa", "0123456789abcdef", Scope{"us-east-1", "sqs"}, now)
	require.Equal(t, "AWS4-HMAC-SHA256 Credential=AKIDa/20260101/us-east-1/sqs/aws4_request, SignedHeaders=content-type;host;x-amz-date;x-amz-target, "+
		"Signature=1d35e0b721c6d8eb673ea7704020dce3f9612134b9d645d0932aae3d4e6fd390", r.Header.Get("Authorization"))
}
