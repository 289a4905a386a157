package route_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/route"
)

func TestReceiveAcrossANarrowLinkReturnsFewerMessages(t *testing.T) {
	locking := api.Receive{Max: 10, Lock: time.Minute, ReceiveOptions: api.AllReceiveOptions}
	repeatable, unlocked := locking, locking
	repeatable.Attempt = api.NewDedupHash("a")
	unlocked.Lock, unlocked.NoLock = 0, true
	for name, row := range map[string]struct {
		fast, full bool
		call       api.Receive
		batches    []string
	}{
		"fast link":   {true, true, locking, []string{"abc"}},
		"narrow link": {false, true, locking, []string{"ab", "c"}},
		"idle link":   {false, false, locking, []string{"abc"}},
		"attempt id":  {false, true, repeatable, []string{"abc"}},
		"no lock":     {false, true, unlocked, []string{"abc"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, q := withQueue(t, 1)
				c.lead(q.Shards[0].Set, 1)
				c.reconfigure(1, func(cfg *route.Config) {
					cfg.LinkState = func(api.NodeID) (bool, bool) { return row.fast, row.full }
				})
				for _, letter := range "abc" {
					c.ask(q.Shards[0].ID, &api.Send{Bodies: bodies(strings.Repeat(string(letter), 50_000))})
				}
				for _, want := range row.batches {
					reply, err := frontend.Ask(t.Context(), c.router(3), "me", "q", new(row.call))
					require.NoError(t, err)
					var got []byte
					for _, m := range reply.Messages {
						require.Equal(t, 1, m.DequeueCount)
						got = append(got, m.Body[0])
					}
					require.Equal(t, want, string(got))
					synctest.Wait()
				}
			})
		})
	}
}
