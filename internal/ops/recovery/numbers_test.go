package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/ops/inspect"
	"github.com/opencmq/cmq/internal/store/datadir"
)

func TestSeparateRecoveryIsRefusedIfNumbersCouldRepeat(t *testing.T) {
	for name, row := range map[string]struct {
		level     api.Level
		set       Set
		survivors ids
		refusal   string
	}{
		"level 4":            {api.Level4, Set{ID: 1, Outcome: Inherited}, ids{1, 2}, "below feature level 5"},
		"on another machine": {api.Level4, Set{ID: 1, Outcome: Elsewhere}, ids{1, 2}, "below feature level 5"},
		"linked":             {api.Level5, Set{ID: 1, Outcome: Inherited, newest: &Copy{mirrored: true}}, ids{1, 2}, "linked"},
		"level 5":            {api.Level5, Set{ID: 1, Outcome: Inherited}, ids{1, 2}, ""},
		"only the metadata":  {api.Level4, Set{Outcome: Inherited}, ids{1, 2}, ""},
		"all are here":       {api.Level4, Set{ID: 1, Outcome: Inherited}, ids{1}, ""},
	} {
		here := &inspect.Node{Identity: datadir.Identity{Node: 1, Level: row.level}}
		p := Plan{Survivors: row.survivors, Sets: []Set{row.set}, nodes: []*inspect.Node{here}}
		p.checkSeparateRecovery(nil)
		if row.refusal == "" {
			require.NoError(t, p.Refusal(), name)
		} else {
			require.ErrorContains(t, p.Refusal(), row.refusal, name)
		}
	}
}
