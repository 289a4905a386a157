package http1

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestShutdownRefusesTheNextRequestOfAnIdleConnection(t *testing.T) {
	for _, row := range []struct{ name, header, want string }{
		{"proxy", "X-Forwarded-For: 10.0.0.7\r\nUser-Agent: Go-http-client/1.1", proxyNotice},
		{"Go", "User-Agent: Go-http-client/1.1", "408"},
		{"never used", "", ""},
		{"a client that may not watch its connection", "User-Agent: Java/25", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config := testConfig()
				config.Handler = new(echoHandler)
				config.NoticeForGo = []byte("408")
				server := NewServer(config)
				client, conn := net.Pipe()
				defer client.Close()
				server.accept(conn)
				responses := bufio.NewReader(client)
				if row.header != "" {
					io.WriteString(client, "GET / HTTP/1.1\r\nHost: h\r\n"+row.header+"\r\n\r\n")
					response, err := http.ReadResponse(responses, nil)
					require.NoError(t, err)
					require.NoError(t, response.Body.Close())
				}
				<-time.After(2 * shutdownGrace)
				go server.Shutdown(t.Context())
				rest, err := io.ReadAll(responses)
				require.NoError(t, err)
				require.Equal(t, row.want, string(rest))
			})
		})
	}
}

// slowHandshake is a connection whose first read ignores its deadline for a second, as during a TLS handshake.
type slowHandshake struct {
	net.Conn
	done bool
}

func (c *slowHandshake) Read(b []byte) (int, error) {
	if !c.done {
		c.done = true
		<-time.After(time.Second)
	}
	return c.Conn.Read(b)
}

func TestShutdownServesTheRequestAfterASlowHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := testConfig()
		config.Handler = new(echoHandler)
		server := NewServer(config)
		client, conn := net.Pipe()
		defer client.Close()
		server.stop()
		server.accept(&slowHandshake{Conn: conn})
		_, err := io.WriteString(client, post("x"))
		require.NoError(t, err)
		response, err := http.ReadResponse(bufio.NewReader(client), nil)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, response.StatusCode)
	})
}

func TestShutdownServesARequestForTheFallback(t *testing.T) {
	for range 20 { // a select chooses at random
		synctest.Test(t, func(t *testing.T) {
			config := testConfig()
			config.Pages = "/console"
			config.Fallback = http.NotFoundHandler()
			server := NewServer(config)
			defer server.Close()
			client, conn := net.Pipe()
			defer client.Close()
			server.stop()
			server.accept(conn)
			_, err := io.WriteString(client, "GET /console/ HTTP/1.1\r\nHost: h\r\n\r\n")
			require.NoError(t, err)
			response, err := http.ReadResponse(bufio.NewReader(client), nil)
			require.NoError(t, err)
			require.Equal(t, http.StatusNotFound, response.StatusCode)
		})
	}
}
