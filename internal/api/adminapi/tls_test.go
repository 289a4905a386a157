package adminapi

import (
	"crypto/tls"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlaintextNeedsAnAnswerThatIsNotTLS(t *testing.T) {
	for name, row := range map[string]struct {
		answer    string
		plaintext bool
	}{
		"HTTP":              {"HTTP/1.1 400 Bad Request\r\n\r\n", true},
		"closed connection": {"", false},
		"TLS alert":         {"\x15\x03\x03\x00\x02\x02\x28", false},
		"oversized record":  {"\x16\x03\x03\xff\xff", false},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
			require.NoError(t, err)
			defer listener.Close()
			go func() {
				if conn, err := listener.AcceptTCP(); err == nil {
					defer conn.Close()
					_, _ = io.WriteString(conn, row.answer)
					_ = conn.CloseWrite()
					_, _ = io.Copy(io.Discard, conn)
				}
			}()
			config, warned := &tls.Config{ServerName: "localhost"}, false
			conn, err := DialPreferringTLS(t.Context(), listener.Addr().String(), config, func() { warned = true })
			require.Equal(t, row.plaintext, warned)
			require.Equal(t, row.plaintext, err == nil, err)
			if err == nil {
				conn.Close()
			}
		})
	}
}
