package worker

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRuntimeAPIServesOnlyTrustedUsers(t *testing.T) {
	const otherID = 54321
	uid := os.Geteuid()
	if uid == 0 { // root is always trusted, but can give its socket to another user
		uid = otherID + 1
	}
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		conn, err := net.Dial(network, address)
		if err != nil || uid == os.Geteuid() {
			return conn, err
		}
		socket, err := conn.(*net.TCPConn).File()
		if err != nil {
			return nil, err
		}
		defer socket.Close()
		return conn, socket.Chown(uid, uid)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	for serverUID, want := range map[int]int{uid: http.StatusNoContent, otherID: http.StatusForbidden} {
		log := make(chan string, 2)
		users := newRuntimeUsers(func(format string, args ...any) { log <- fmt.Sprintf(format, args...) })
		users.uid = serverUID
		users.gid = otherID
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(users.serve(listener, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNoContent)
		})))
		for range 2 {
			response, err := client.Get("http://" + listener.Addr().String())
			require.NoError(t, err)
			require.NoError(t, response.Body.Close())
			require.Equal(t, want, response.StatusCode)
		}
		if want == http.StatusForbidden {
			require.Contains(t, <-log, fmt.Sprint("uid ", uid))
		}
		require.Empty(t, log)
	}
}
