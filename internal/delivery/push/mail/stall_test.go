package mail

import (
	"context"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/delivery/push"
)

func TestServerThatStallsAtAnyStepTimesOut(t *testing.T) {
	type row struct {
		tls     string
		replies []string // nil: the connection is never established
		limit   time.Duration
	}
	rows := map[string]row{
		"connect":            {Never, nil, stepTimeout},
		"handshake":          {Always, []string{}, stepTimeout},
		"STARTTLS":           {StartTLS, []string{"220 hi", "250-hi\r\n250 STARTTLS"}, stepTimeout},
		"STARTTLS handshake": {StartTLS, []string{"220 hi", "250-hi\r\n250 STARTTLS", "220 go on"}, stepTimeout},
	}
	session := []string{"220 hi", "250-hi\r\n250 AUTH CRAM-MD5", "334 eA==", "235 ok", "250 ok", "250 ok", "354 go on"}
	for n := range session {
		rows[fmt.Sprint("after ", n, " replies")] = row{Never, session[:n], stepTimeout}
	}
	rows["data"] = row{Never, session, dataTimeout}
	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				target := newServer().piped(t, Server{TLS: row.tls, User: "u", Password: "p"})
				target.connect = func(ctx context.Context, _, _ string) (net.Conn, error) {
					if row.replies == nil {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					near, far := net.Pipe()
					go io.Copy(io.Discard, far) // the test fails if the connection stays open
					go func() {
						for _, reply := range row.replies {
							fmt.Fprintf(far, "%s\r\n", reply)
						}
					}()
					return near, nil
				}
				began := time.Now()
				var f *push.Failure
				require.ErrorAs(t, target.Deliver(t.Context(), delivery("ops@shop.example")), &f)
				require.Equal(t, push.TimedOut, f.Reason, "%v", f)
				require.Equal(t, row.limit, time.Since(began))
			})
		})
	}
}
