package client_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// delays is a service whose host a answers probes, sends and receives after these times. Host b always answers after the time other.
type delays struct{ probe, send, receive, other time.Duration }

func (d delays) respond(ctx context.Context, host string, form []byte) ([]byte, error) {
	delay, answer := d.receive, `{"code":7000,"message":"(10200)no message"}`
	switch {
	case host != "a:1":
		delay, answer = d.other, stored(nil)
	case len(form) == 0:
		delay = d.probe
	case strings.Contains(string(form), "SendMessage"):
		delay, answer = d.send, stored(nil)
	}
	select {
	case <-time.After(delay):
		return []byte(answer), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// A late probe alone does not end the polls that wait at an endpoint. A frozen endpoint is still left soon.
func TestLateProbe(t *testing.T) {
	const never, ms = time.Hour, time.Millisecond
	for name, row := range map[string]struct {
		polls   int
		delays  delays
		givenUp time.Duration // 0: the polls get their answer
	}{
		"behind a burst of polls":     {1000, delays{1500 * ms, never, 5000 * ms, 0}, 0},
		"the whole client is slow":    {1, delays{800 * ms, never, 5000 * ms, 290 * ms}, 0},
		"another request is answered": {1, delays{never, 900 * ms, 1500 * ms, 0}, 0},
		"frozen":                      {1, delays{never, never, never, 0}, 1000 * ms},
		"frozen, with many polls":     {1500, delays{never, never, never, 0}, 3000 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newClient(t, "http://a:1", client.WithEndpoints("http://b:1"), withService(row.delays.respond))
				q, began, ended := c.Queue("q"), time.Now(), make(chan error, row.polls)
				go q.Send(t.Context(), "x")
				for range row.polls {
					go func() { _, err := q.Receive(t.Context(), 30*time.Second); ended <- err }()
				}
				if row.givenUp == 0 {
					for range row.polls {
						require.ErrorIs(t, <-ended, client.ErrNoMessage)
					}
					return
				}
				<-time.After(1001 * ms)
				_, err := q.Send(t.Context(), "x")
				require.NoError(t, err, "new requests go to the other endpoint after a second")
				for range row.polls {
					require.ErrorContains(t, <-ended, "does not respond, while other servers do")
				}
				require.InDelta(t, row.givenUp, time.Since(began), float64(10*ms))
			})
		})
	}
}
