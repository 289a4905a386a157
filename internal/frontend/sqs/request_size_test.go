package sqs

import (
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
)

// An AWS request may have twice as many bytes as a CMQ request, in both HTTP servers, with and without a known length.
func TestRequestSizes(t *testing.T) {
	limits := api.DefaultLimits()
	limits.RequestBytes = 64 << 10
	r := newRig(t, func(port *cmqhttp.Config, c *awscall.Config) { port.Limits, c.Limits = limits, limits })
	aws := func(size int) *http.Request {
		return r.request("POST", "/", "ListQueues", "{}"+strings.Repeat(" ", size-2))
	}
	cmq := func(size int, withAWSHeaders bool) *http.Request {
		request := r.request("POST", "/", "", "SecretId=a"+strings.Repeat("&", size-10))
		if !withAWSHeaders {
			clear(request.Header)
		}
		return request
	}
	const cmqRead, cmqTooLarge = "(10280)action is not existed", "(10420)cannot parse body"
	// A client that is configured with a proxy sends an absolute URL, which net/http reads.
	for _, proxy := range []*url.URL{nil, {Scheme: "http", Host: r.host}} {
		client := &http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(proxy), DisableKeepAlives: true}}
		for _, chunked := range []bool{false, true} {
			for i, c := range []struct {
				request *http.Request
				want    string
			}{
				{aws(2 * limits.RequestBytes), "QueueUrls"},
				{aws(2*limits.RequestBytes + 1), "The request is larger than 131072 bytes."},
				{cmq(limits.RequestBytes, false), cmqRead},
				{cmq(limits.RequestBytes+1, false), cmqTooLarge},
				{cmq(limits.RequestBytes, true), cmqRead},
				{cmq(limits.RequestBytes+1, true), cmqTooLarge},
			} {
				if chunked {
					c.request.ContentLength = -1
				}
				response, err := client.Do(c.request)
				require.NoError(t, err)
				body, err := io.ReadAll(response.Body)
				require.NoError(t, err)
				response.Body.Close()
				require.Contains(t, string(body), c.want, "row %d, proxy %v, chunked %v", i, proxy, chunked)
			}
		}
	}
	require.Eventually(t, func() bool { return r.port.Port().Reserved() == 0 }, 10*time.Second, time.Millisecond)
}

func TestLargeRequestsCountAgainstTheMemoryLimit(t *testing.T) {
	memory := frontend.NewMemory(0)
	r := newRig(t, func(port *cmqhttp.Config, _ *awscall.Config) { port.Memory = memory })
	var held []frontend.Reservation
	for i := 0; !memory.Copies.Exceeded(); i++ {
		held = append(held, memory.Copies.Of(strconv.Itoa(i)).Count(64<<10))
	}
	r.fails("403 RequestThrottled", "ListQueues", "{}%s", strings.Repeat(" ", frontend.SmallRequest))
	r.ok("ListQueues", "{}")
	for _, reservation := range held {
		reservation.Free()
	}
	r.ok("ListQueues", "{}%s", strings.Repeat(" ", 6<<20))
}
