package backup

import (
	"context"
	"io"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/fakes3"
)

// slowLink moves one byte of a body after each pause.
type slowLink struct {
	next  http.RoundTripper
	pause time.Duration
}

func (l slowLink) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Body = slowBody{r.Body, r.Context(), l.pause}
	response, err := l.next.RoundTrip(r)
	if err == nil {
		response.Body = slowBody{response.Body, r.Context(), l.pause}
	}
	return response, err
}

type slowBody struct {
	io.ReadCloser
	ctx   context.Context
	pause time.Duration
}

func (b slowBody) Read(p []byte) (int, error) {
	if err := (systemRuntime{}).Sleep(b.ctx, b.pause); err != nil {
		return 0, err
	}
	return b.ReadCloser.Read(p[:1])
}

func TestBucketTransfersAreTimedByProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, data := inBucket(fakes3.New("b"), nil), make([]byte, 100)
		fast := s.Transport
		s.Transport = slowLink{fast, s3IdleLimit / 3}
		require.NoError(t, s.Put(t.Context(), "x", data))
		got, err := s.Get(t.Context(), "x")
		require.NoError(t, err)
		require.Equal(t, data, got)

		s.Transport = slowLink{fast, 2 * s3IdleLimit}
		_, err = s.Get(t.Context(), "x")
		require.ErrorContains(t, err, "no data was sent or received for 2m0s")
	})
}

func TestUnreachableObjectIsNotReportedAsDamaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := inBucket(fakes3.New("b"), func(r *http.Request) error {
			if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "messages-") {
				return os.ErrDeadlineExceeded
			}
			return nil
		})
		_, err := Create(t.Context(), futureCluster{}, s, Options{})
		require.NoError(t, err)
		_, err = Create(t.Context(), futureCluster{}, s, Options{})
		require.ErrorIs(t, err, errUnavailable)
	})
}

func TestResponseOfAProxyDoesNotProveAbsence(t *testing.T) {
	b := fakes3.New("b")
	b.Store("p/there", nil)
	s, list := inBucket(b, nil), ""
	s.Transport = direct{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !r.URL.Query().Has("list-type"):
			http.NotFound(w, r)
		case list == "":
			b.ServeHTTP(w, r)
		default:
			_, _ = io.WriteString(w, list)
		}
	})}
	_, err := s.Get(t.Context(), "there")
	require.ErrorIs(t, err, errUnavailable)
	_, err = s.Get(t.Context(), "absent")
	require.ErrorIs(t, err, fs.ErrNotExist)
	for _, list = range []string{"<html>Back soon</html>", "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"} {
		_, err = s.List(t.Context(), "")
		require.ErrorContains(t, err, "not a complete list")
	}
}
