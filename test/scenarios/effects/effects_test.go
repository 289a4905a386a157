package effects

import (
	"errors"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/sns"
	"github.com/opencmq/cmq/internal/frontend/sqs"
	"github.com/opencmq/cmq/test/support/nodetest"
	"github.com/opencmq/cmq/test/support/tier"
)

// A row prepares a request that makes a change, and returns it. Its name is that of the operation, which a comma and
// a variant may follow.
type row func(*world) request

type request = func() error

func allRows() map[string]row {
	rows := maps.Clone(cmqRows)
	maps.Copy(rows, awsRows)
	maps.Copy(rows, adminRows)
	return rows
}

// reportsNoEffect reads an error as the client of its API does.
func reportsNoEffect(err error) bool {
	return errors.Is(err, errRefused) || client.OutcomeOf(err) == client.NotStored || api.EffectOf(err) == api.EffectNone
}

func TestNoRequestReportsNoEffectAfterAChange(t *testing.T) {
	for name, prepare := range allRows() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &series{prepare: prepare}
			for s.steps == nil || s.run < s.runs() {
				synctest.Test(t, s.runInNewWorld)
			}
			t.Logf("%d faults, %d without effect; steps: %v", s.injected, s.refusals, s.steps)
		})
	}
}

// series runs a row without a fault, and then with each fault at each step.
type series struct {
	prepare row
	steps   []string // of the request without a fault
	run     int      // selects the next step and fault

	injected, refusals int
}

func (s *series) runs() int { return len(s.steps) * len(faults) }

// runInNewWorld continues the series until it ends, or until a change has used up the world.
func (s *series) runInNewWorld(t *testing.T) {
	defer func() { require.Nil(t, recover(), "the preparation has failed") }() // see must
	w := newWorld(t)
	for !w.singleUse && (s.steps == nil || s.run < s.runs()) {
		w.nextNames()
		send := s.prepare(w)
		before := w.state()
		if s.steps == nil {
			var err error
			s.steps, err = w.during(&fault{}, -1, send)
			require.NoError(t, err)
			require.NotEqual(t, before, w.state(), "the test must see the row's change")
			continue
		}
		stride := 1
		if w.singleUse { // most runs start two sites, so only the large tier makes all of them
			stride = tier.Size(s.runs()/4|1, 1)
		}
		for unchanged := true; unchanged && s.run < s.runs(); s.run += stride {
			f, step := &faults[s.run%len(faults)], s.run/len(faults)
			steps, err := w.during(f, step, send)
			s.injected++
			unchanged = reportsNoEffect(err)
			if unchanged {
				s.refusals++
				require.Equal(t, before, w.state(), "%s at index %d of %v: %v", f.name, step, steps, err)
			}
		}
	}
}

// onlyReads matches the operations that change nothing.
var onlyReads = regexp.MustCompile(`^(sqs |sns |/actions/)?(List|Get|Peek|Query|Trace|Describe)`)

// withoutRow has the other operations that need no row, by reason.
var withoutRow = map[string][]string{
	"changes nothing in the cluster": {
		"TestFilterPolicy", "TestSubscription", adminapi.ExplainAccess.Path, adminapi.ResolveAddress.Path,
		adminapi.QueryHistory.Path, adminapi.ReadReplica.Path,
	},
	"a lock that reaches no client expires, and is no effect": {
		"ReceiveMessage", "BatchReceiveMessage", "ReceiveSubscriptionMessage", "sqs ReceiveMessage",
	},
	"makes one change, and cannot fail after it":      {"OpenSession", adminapi.FinalizeUpgrade.Path},
	"only hastens what the nodes do on their own too": {adminapi.Reencrypt.Path},
	"answers with what is done and what is left":      {adminapi.AbandonKey.Path},
}

func TestEveryOperationHasARow(t *testing.T) {
	var operations []string
	for action := frontend.CreateQueue; action < frontend.ActionEnd; action++ {
		operations = append(operations, action.String())
	}
	for _, service := range []*awscall.Service{sqs.Service(), sns.Service(sns.Config{})} {
		for name, action := range service.Actions {
			if action.Permission != 0 { // the others are not supported
				operations = append(operations, service.Name+" "+name)
			}
		}
	}
	for _, route := range adminapi.Routes() {
		if route.Method != http.MethodGet && !route.InMemory {
			operations = append(operations, route.Path)
		}
	}
	listed := slices.Concat(slices.Collect(maps.Values(withoutRow))...)
	for name := range allRows() {
		operation, _, _ := strings.Cut(name, ",")
		listed = append(listed, operation)
	}
	slices.Sort(listed)
	assert.ElementsMatch(t, slices.DeleteFunc(operations, onlyReads.MatchString), slices.Compact(listed))
}

func TestJobThatOneShardRefusesRunsOnNone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.nextNames()
		starts := func(req api.Request) bool {
			job, ok := req.Call.(*api.Job)
			return ok && job.Spec != nil
		}
		_, err := w.during(&fault{err: api.ErrDiskFull, only: starts}, 1, cmqRows["StartJob"](w))
		require.Equal(t, client.Unknown, client.OutcomeOf(err), "%v", err)
		jobs := must(w.sdk().Jobs(w.ctx))
		require.Len(t, jobs, 1)
		require.EqualValues(t, client.JobCancelled, jobs[0].State)
	})
}
