package client_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// hosts simulates the machines of a service, and unrelated machines. Each host has its own list of nodes; a host without an entry is
// down.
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

func (h *hosts) respond(_ context.Context, host string, form []byte) ([]byte, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	names, on := h.nodes[host]
	if !on {
		return nil, errRefused
	}
	if strings.Contains(string(form), "ListEndpoint") {
		return fmt.Appendf(nil, `{"code":0,"message":"","http":["%s"]}`, strings.Join(strings.Fields(names), `","`)), nil
	}
	if len(form) > 0 { // an empty form is a probe of the round-trip time
		h.asked = append(h.asked, host)
	}
	return []byte(`{"code":0,"message":"","msgId":"5"}`), nil
}

// TestNodesThatCameLaterAreUsed checks that the client uses discovered nodes when all configured endpoints are gone. It must not use
// unreachable nodes, or nodes of another service.
func TestNodesThatCameLaterAreUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := new(hosts)
		c := newClient(t, "http://a:1", withService(h.respond))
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
		h.set(map[string]string{"a:1": "unrelated:1 off:1 a:1 b:1", "b:1": "unrelated:1 off:1 a:1 b:1", "unrelated:1": "unrelated:1"})
		minute("a:1")
		h.set(map[string]string{"b:1": "b:1 c:1", "c:1": "b:1 c:1", "unrelated:1": "unrelated:1"})
		minute("b:1")
		h.set(map[string]string{"c:1": "c:1", "unrelated:1": "unrelated:1"})
		minute("c:1")
		h.set(map[string]string{"a:1": "a:1", "unrelated:1": "unrelated:1"})
		minute("a:1")
		require.NoError(t, c.Close())
	})
}
