//go:build integration

package console_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSignInPageSaysWhenAKeyWouldTravelReadable(t *testing.T) {
	s := open(t)
	for _, row := range []struct {
		host, forwardedProto string
		warns                bool
	}{
		{"10.0.0.1:7670", "", true},
		{"cmq.example.com", "http", true},
		{"cmq.example.com", "https", false},
		{"localhost:7670", "", false},
		{"127.0.0.1:7670", "", false},
	} {
		r, err := http.NewRequestWithContext(t.Context(), "GET", s.address+"/console/sign-in", nil)
		require.NoError(t, err)
		r.Host = row.host
		if row.forwardedProto != "" {
			r.Header.Set("X-Forwarded-Proto", row.forwardedProto)
		}
		status, page := s.do(r)
		require.Equal(t, http.StatusOK, status)
		require.Equal(t, row.warns, strings.Contains(page, "This connection is not encrypted."), "%+v", row)
	}
}
