//go:build integration

package cli_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// TestNodeStatusReportsBlockedMoves: the absence of moves does not mean that the cluster is healthy.
func TestNodeStatusReportsBlockedMoves(t *testing.T) {
	one := []adminapi.Member{{Node: 1, Sets: []api.SetID{0, 1}}}
	five := slices.Repeat([]adminapi.Member{{Answers: true, Sets: []api.SetID{1}}}, 5)
	draining := []adminapi.Member{{Node: 1, Sets: []api.SetID{0, 1}, Draining: true}}
	moves := []adminapi.Move{{Set: 1, From: []api.NodeID{1}, To: []api.NodeID{1, 2, 3}}}
	copies := func(n int) map[api.SetID]int { return map[api.SetID]int{0: 3, 1: n} }
	for what, c := range map[string]struct {
		args         []string
		answers      []adminapi.Nodes // returned in order
		code         int
		stdout, errs string
	}{
		"all is well": {nil, []adminapi.Nodes{{Nodes: one}}, exit.OK, "no replica moves are in progress or planned\n", ""},
		"few copies":  {[]string{"--wait"}, []adminapi.Nodes{{Nodes: one, Waits: []string{"one copy"}}}, exit.OK, "no replica moves are in progress\none copy\n", ""},
		"a drain that is stuck": {[]string{"--wait"}, []adminapi.Nodes{{Nodes: draining, Waits: []string{"node 1 cannot"}}}, exit.Failure,
			"no replica moves are in progress\nnode 1 cannot\n", ""},
		"and nobody waits": {nil, []adminapi.Nodes{{Nodes: draining, Waits: []string{"node 1 cannot"}}}, exit.OK, "no replica moves are in progress\nnode 1 cannot\n", ""},
		"copies that are there": {[]string{"--replicas", "3"}, []adminapi.Nodes{{Nodes: one, Copies: copies(3)}}, exit.OK,
			"no replica moves are in progress or planned\n", ""},
		"copies that come": {[]string{"--replicas", "3"}, []adminapi.Nodes{{Nodes: one, Copies: copies(1), Waits: []string{"start the others"}},
			{Nodes: one, Copies: copies(3)}}, exit.OK, "in progress or planned", "set 1 has 1 of 3 complete replicas; start the others\n"},
		"one still moves": {[]string{"--replicas", "3"}, []adminapi.Nodes{{Nodes: one, Copies: copies(3), Changing: moves}, {Nodes: one, Copies: copies(3)}},
			exit.OK, "in progress or planned", ""},
		"more than the cluster has": {[]string{"--replicas", "4"}, []adminapi.Nodes{{Nodes: one, Copies: copies(3)}}, exit.Usage, "",
			"a replica set has at most 3 replicas"},
		"three of five copies": {[]string{"--replicas", "3"}, []adminapi.Nodes{{Nodes: five, Copies: copies(3)}, {Nodes: five, Copies: copies(5)}},
			exit.OK, "in progress or planned",
			"set 1 has 3 of 5 complete replicas\ncmq: every replica set now has at least 3 complete replicas"},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == adminapi.ListNodes.Path && r.URL.Query().Has(adminapi.Copies) == (c.answers[0].Copies != nil) {
					json.NewEncoder(w).Encode(c.answers[0])
					c.answers = c.answers[1:]
				}
			}))
			defer srv.Close()
			code, out, errs := call(t, "", "", append([]string{"node", "status", "--admin", srv.URL}, c.args...)...)
			require.Equal(t, c.code, code, errs)
			require.Contains(t, out, c.stdout)
			require.Contains(t, errs, c.errs)
		})
	}
}
