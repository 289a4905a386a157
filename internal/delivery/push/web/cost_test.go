package web

import (
	"bufio"
	"bytes"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestDeliveryAllocatesLittle(t *testing.T) {
	url := raw(t, func(c net.Conn) { // it allocates nothing for a request
		in := bufio.NewReader(c)
		response := []byte("HTTP/1.1 204 No Content\r\n\r\n")
		for {
			request, err := in.ReadSlice('$')
			if err != nil || !bytes.HasPrefix(request, []byte("POST")) {
				return
			}
			c.Write(response)
		}
	})
	d := delivery(url, api.FormatSimplified)
	d.Message.Body = []byte("$")
	endpoints := NewEndpoints(loopback(t, 0))
	allocations := testing.AllocsPerRun(100, func() { require.NoError(t, endpoints.Deliver(t.Context(), d)) })
	t.Logf("%.0f allocations", allocations)
	require.Less(t, allocations, 76.0, "most are those of net/http; the race detector adds a few")
}
