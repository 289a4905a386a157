//go:build integration

package cli_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestClusterSlow(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)
	early := adminapi.Stall{Node: 2, Set: 1, Began: at, Ended: at.Add(1500 * time.Millisecond), Requests: 70, Slowest: 412.3,
		Waits: []adminapi.Wait{{For: "disk", Took: 380.2}, {For: "followers", Took: 31}, {For: "processor", Took: 1.1}}}
	late := adminapi.Stall{Node: 1, Set: 3, Began: at.Add(time.Minute), Ended: at.Add(time.Minute + 8250*time.Microsecond), Requests: 1, Slowest: 8.25,
		Waits: []adminapi.Wait{{For: "reading", Took: 8.25}}}
	for name, row := range map[string]struct {
		own, other     *adminapi.Slow
		args           []string
		stdout, stderr string
	}{
		"of all nodes, in order": {&adminapi.Slow{Node: 1, Stalls: []adminapi.Stall{late}}, &adminapi.Slow{Stalls: []adminapi.Stall{early}}, nil,
			"BEGAN LASTED NODE SET REQUESTS SLOWEST WAITED FOR 2026-01-02 03:04:05.000 1.5s 2 1 70 412ms disk 380ms, " +
				"followers 31ms 2026-01-02 03:05:05.000 8.3ms 1 3 1 8.3ms reading 8.3ms", ""},
		"the last": {&adminapi.Slow{Node: 1, Stalls: []adminapi.Stall{early, late}}, &adminapi.Slow{}, []string{"--limit", "1"},
			"BEGAN LASTED NODE SET REQUESTS SLOWEST WAITED FOR 2026-01-02 03:05:05.000 8.3ms 1 3 1 8.3ms reading 8.3ms", "earlier periods not shown: 1"},
		"none":           {&adminapi.Slow{Node: 1, Threshold: 100}, &adminapi.Slow{}, nil, "no request has taken 100ms or longer since the nodes started", ""},
		"none are noted": {&adminapi.Slow{Node: 1}, &adminapi.Slow{}, nil, "slow requests are not recorded, because monitor.slow_request is 0s at node 1", ""},
		"a node is away": {&adminapi.Slow{Node: 1, Threshold: 100}, nil, nil, "the other nodes have recorded no slow request",
			"node 2 are not shown, because it does not answer"},
		"for scripts": {&adminapi.Slow{Node: 1, Stalls: []adminapi.Stall{}}, nil, []string{"-o", "json"}, `{ "stalls": [], "nodes_missing": [ 2 ] }`, ""},
	} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == adminapi.GetState.Path:
				w.Write([]byte(`{"nodes": [{"id": 1}, {"id": 2}]}`))
			case r.URL.Path == adminapi.GetSlowRequests.Path:
				json.NewEncoder(w).Encode(row.own)
			case r.URL.Path == "/cluster/node/2"+adminapi.GetSlowRequests.Path && row.other != nil:
				json.NewEncoder(w).Encode(row.other)
			default:
				http.Error(w, "it does not answer", http.StatusBadGateway)
			}
		}))
		code, stdout, stderr := call(t, "", "", append([]string{"cluster", "slow", "--admin", srv.URL}, row.args...)...)
		srv.Close()
		require.Equal(t, exit.OK, code, "%s: %s", name, stderr)
		require.Equal(t, row.stdout, strings.Join(strings.Fields(stdout), " "), name)
		require.Contains(t, stderr, row.stderr, name)
	}
}
