package backup

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
	"github.com/opencmq/cmq/test/support/stall"
)

func TestStalledServiceEndsAnAttempt(t *testing.T) {
	stall.Each(t, s3IdleLimit, func(t *testing.T, s *stall.Server) {
		bucket := &S3{Endpoint: s.URL, Bucket: "b", Credentials: awscredentials.Static("id", "key", "")}
		bucket.Transport = httpclient.Transport(httpclient.Options{TLS: s.Client, Dial: s.Dial})
		object := &url.URL{Scheme: "https", Host: s.Addr}
		_, retryable, err := bucket.doOnce(t.Context(), http.MethodPut, object, []byte("x"))
		require.Error(t, err)
		require.True(t, retryable)
	})
}
