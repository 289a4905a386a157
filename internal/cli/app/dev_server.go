package app

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/connection"
)

// devServer is what a development server says about itself. It is zero for every other server, and for one that does not respond: the
// command's own request then reports the problem.
type devServer struct {
	anyKey bool
	ahead  time.Duration
}

// devProbeTimeout limits the question. It is short, because a development server is nearby.
const devProbeTimeout = 2 * time.Second

// askDevServer calls ask, unless the command has asked this address before.
func (a *App) askDevServer(address string, ask func(context.Context) devServer) devServer {
	if known, asked := a.devServers[address]; asked {
		return known
	}
	ctx, cancel := context.WithTimeout(context.Background(), devProbeTimeout)
	defer cancel()
	if a.devServers == nil {
		a.devServers = map[string]devServer{}
	}
	a.devServers[address] = ask(ctx)
	return a.devServers[address]
}

// readDevHeaders reads the headers of the admin API at a URL.
func (a *App) readDevHeaders(address, prefix string, transport http.RoundTripper) devServer {
	base, err := adminapi.ParseURL(address)
	if err != nil {
		return devServer{}
	}
	return a.askDevServer(base+prefix, func(ctx context.Context) devServer {
		request, err := http.NewRequestWithContext(ctx, http.MethodHead, base+prefix+adminapi.GetLiveness.Path, nil)
		if err != nil {
			return devServer{}
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			return devServer{}
		}
		response.Body.Close()
		millis, _ := strconv.ParseInt(response.Header.Get(adminapi.ClockAheadHeader), 10, 64) // 0 without the header
		return devServer{anyKey: response.Header.Get(adminapi.AnyKeyHeader) != "", ahead: time.Duration(millis) * time.Millisecond}
	})
}

// devServerAt asks the first HTTP endpoint of a target.
func (a *App) devServerAt(t *connection.Target) devServer {
	_, endpoints := t.ByProtocol()
	private, err := t.TLSConfig()
	if len(endpoints) == 0 || err != nil {
		return devServer{}
	}
	transport := httpclient.Transport(httpclient.Options{TLS: private})
	return a.readDevHeaders(strings.TrimSuffix(endpoints[0], "/v2/index.php"), adminapi.ClientPrefix, transport)
}

// needsNoKey reports whether the server of a target accepts placeholderKey.
func (a *App) needsNoKey(t connection.Target) bool {
	tcp, _ := t.ByProtocol()
	if len(tcp) < len(t.Endpoints) {
		return a.devServerAt(&t).anyKey
	}
	// The TCP protocol has no headers, so the question is a request that changes nothing. Other servers refuse its login.
	t.SecretID, t.SecretKey = placeholderKey, placeholderKey
	return a.askDevServer(tcp[0], func(ctx context.Context) devServer {
		c, err := t.Client(tcp[:1], client.WithRetries(0))
		if err != nil {
			return devServer{}
		}
		defer c.Close()
		err = c.Queue("cmq-key-check").Delete(ctx, "1")
		return devServer{anyKey: errors.Is(err, client.ErrQueueNotExist)}
	}).anyKey
}

// Now returns the time to which a client command's relative times refer: this machine's time, plus what cmq dev advance has added to
// the clock of the server at the endpoint.
func (a *App) Now() time.Time {
	t, _ := a.ResolveTarget() // the command's own request reports an incomplete target
	ahead := a.devServerAt(&t).ahead
	return time.Now().Add(ahead)
}

// Now is App.Now for the server to which the operator's requests go.
func (o *Operator) Now() time.Time {
	if o.account != nil {
		if useKey, _ := o.account.chosen(o); useKey { // Call reports the error
			return o.App.Now()
		}
	}
	c, err := o.UnsignedClient()
	if err != nil { // Call reports the error
		return time.Now()
	}
	ahead := o.App.readDevHeaders(c.URL, "", c.Transport).ahead
	return time.Now().Add(ahead)
}
