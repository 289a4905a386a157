//go:build integration

package cli_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestNodeReplace(t *testing.T) {
	sets := []api.SetID{0, 1}
	state := func(copies int, nodes ...adminapi.Member) *adminapi.Nodes {
		return &adminapi.Nodes{Nodes: nodes, Copies: map[api.SetID]int{0: copies, 1: copies}}
	}
	one, two := adminapi.Member{Node: 1, Answers: true, Sets: sets}, adminapi.Member{Node: 2, Answers: true, Sets: sets}
	draining, drained := adminapi.Member{Node: 3, Answers: true, Draining: true, Sets: sets}, adminapi.Member{Node: 3, Answers: true, Draining: true}
	empty, filled := adminapi.Member{Node: 4, Answers: true}, adminapi.Member{Node: 4, Answers: true, Sets: sets}
	moving := state(3, one, two, draining, empty)
	moving.Changing = []adminapi.Move{{Set: 1, Risk: "one zone"}}
	stuck := state(3, one, two, draining, empty)
	stuck.Waits = []string{"no disk has room"}
	done := state(3, one, two, drained, filled)
	for name, c := range map[string]struct {
		states  []*adminapi.Nodes // the answers to GET, in order; nil is status 503
		code    int
		removed bool
		message string
	}{
		"the new node gets everything": {[]*adminapi.Nodes{moving, done}, exit.OK, true, "warning for set 1: one zone"},
		"an election interrupts":       {[]*adminapi.Nodes{nil, done}, exit.OK, true, ""},
		"the new node restarts":        {[]*adminapi.Nodes{state(2, one, two, drained, adminapi.Member{Node: 4, Quiet: 900, Sets: sets}), done}, exit.OK, true, ""},
		"the new node dies at first": {[]*adminapi.Nodes{state(3, one, two, draining, adminapi.Member{Node: 4, Quiet: 61_000})}, exit.Failure, false,
			"node 4 has not answered"},
		"the new node dies at last": {
			[]*adminapi.Nodes{state(2, one, two, drained, adminapi.Member{Node: 4, Quiet: 61_000, Sets: sets})}, exit.Failure, false,
			"cmq node keep 3; cmq node drain 4",
		},
		"the drain is ended": {[]*adminapi.Nodes{state(3, one, two, adminapi.Member{Node: 3, Answers: true, Sets: sets}, empty)}, exit.Failure, false,
			"the drain of node 3 was cancelled"},
		"the new node is drained": {[]*adminapi.Nodes{state(3, one, two, draining, adminapi.Member{Node: 4, Answers: true, Draining: true})}, exit.Failure,
			false, "node 4 was drained"},
		"the drain is stuck":       {[]*adminapi.Nodes{stuck, stuck, stuck, stuck, stuck, stuck}, exit.Failure, false, "no disk has room"},
		"another run removes it":   {[]*adminapi.Nodes{state(3, one, two, filled)}, exit.OK, false, ""},
		"the new node is refilled": {[]*adminapi.Nodes{state(2, one, two, drained, filled), done}, exit.OK, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			changes := make(chan adminapi.NodeChange, 10)
			states := make(chan *adminapi.Nodes, 10)
			for _, s := range c.states {
				states <- s
			}
			close(states)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				var change adminapi.NodeChange
				if json.NewDecoder(r.Body).Decode(&change) == nil {
					changes <- change
					json.NewEncoder(w).Encode(moving)
				} else if s, more := <-states; !more {
					http.Error(w, "the command asks once too often", http.StatusBadRequest)
				} else if s == nil {
					http.Error(w, "no leader", http.StatusServiceUnavailable)
				} else {
					json.NewEncoder(w).Encode(s)
				}
			}))
			defer server.Close()
			code, _, errs := call(t, "", "", "node", "replace", "3", "4", "--admin", server.URL)
			require.Equal(t, adminapi.NodeChange{Do: "drain", Node: 3, Successor: 4}, <-changes)
			require.Equal(t, c.code, code, errs)
			require.Contains(t, errs, c.message)
			require.Equal(t, c.removed, len(changes) == 1)
			require.Empty(t, states, "the command has ended too early")
		})
	}
}
