package alarm

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/observe/history"
)

func TestAlarmsOfAnAccountDoNotDisplaceOthers(t *testing.T) {
	in := &Input{}
	for _, owner := range []string{"7", ""} {
		in.Rules = append(in.Rules, &api.AlarmRule{
			Name: api.OwnedName(owner, "idle"), Account: owner, Scopes: []api.Scope{api.ScopeQueue}, Metric: api.MetricActive, Below: true, Threshold: 1,
		})
	}
	for i := range api.MaxAccountAlarms + 5 {
		in.Sample = append(in.Sample, Measurement{api.Subject{Scope: api.ScopeQueue, Account: "7", Name: fmt.Sprint("q", i)}, new(history.Row)})
	}
	changes := new(Evaluator).Evaluate(in)
	require.Len(t, changes.Fire, 2*api.MaxAccountAlarms+5)
	require.Equal(t, map[string]int{"7": 5}, changes.LeftOutOf)
	require.Zero(t, changes.LeftOut)
}
