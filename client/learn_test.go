package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// hosts are the machines of a service, and strangers: what each says the nodes are; those that are not here are off.
type hosts struct {
	mu    sync.Mutex
	nodes map[string]string
	asked []string
}

func (h *hosts) set(nodes map[string]string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.nodes = nodes
}

func (h *hosts) RoundTrip(_ context.Context, a client.Address, form, dst []byte) ([]byte, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	names, on := h.nodes[a.Host]
	if !on {
		return dst, client.NotSent(errors.New("connection refused"))
	}
	if strings.Contains(string(form), "ListEndpoint") {
		return fmt.Appendf(dst, `{"code":0,"message":"","http":["%s"]}`, strings.Join(strings.Fields(names), `","`)), nil
	}
	if len(form) > 0 { // else the round trip is measured
		h.asked = append(h.asked, a.Host)
	}
	return append(dst, `{"code":0,"message":"","msgId":"5"}`...), nil
}

func (h *hosts) Close() error { return nil }

// TestNodesThatCameLaterAreUsed when all those are gone that the client was made with. What cannot be reached, or is of another service, is not.
func TestNodesThatCameLaterAreUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := new(hosts)
		c := newClient(t, "http://a:1", client.WithTransport(h))
		send := func(want string) {
			_, err := c.Queue("q").Send(t.Context(), "x")
			require.NoError(t, err)
			require.Equal(t, want, h.asked[len(h.asked)-1])
			synctest.Wait()
		}
		minute := func(want string) {
			<-time.After(time.Minute)
			send(want)
			send(want)
		}
		h.set(map[string]string{"a:1": "stranger:1 off:1 a:1 b:1", "b:1": "stranger:1 off:1 a:1 b:1", "stranger:1": "stranger:1"})
		minute("a:1")
		h.set(map[string]string{"b:1": "b:1 c:1", "c:1": "b:1 c:1", "stranger:1": "stranger:1"})
		minute("b:1")
		h.set(map[string]string{"c:1": "c:1", "stranger:1": "stranger:1"})
		minute("c:1")
		h.set(map[string]string{"a:1": "a:1", "stranger:1": "stranger:1"})
		minute("a:1")
		require.NoError(t, c.Close())
	})
}
