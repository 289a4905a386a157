package random

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// initialLevel is the previous feature level if the script finalizes an upgrade. A single node would do that at once.
func (s script) initialLevel() api.ClusterLevel {
	finalizes := slices.ContainsFunc(s.steps, func(s step) bool { return s.verb == "finalize" })
	if finalizes && s.layout == oneCluster && s.nodes > 1 {
		return api.NewestLevel - 1
	}
	return api.NewestLevel
}

func (r *run) awaitInitialLevel(c *nodetest.Cluster) {
	for _, n := range c.Nodes() {
		nodetest.Await(r.t, func() bool {
			table := n.Meta.Table()
			return table.Level() == r.initialLevel && len(n.Upgrade.SetsBelowLevel(r.context(), table)) == 0
		})
	}
}

// finalize ends an upgrade.
func (r *run) finalize(a arguments) error {
	_, err := adminapi.FinalizeUpgrade.Call(r.context(), r.admin(r.site(a[0])), nil)
	return err
}

// finalizeSomewhere makes the script begin with an unfinalized upgrade.
func (g *generator) finalizeSomewhere() {
	g.steps = slices.Insert(g.steps, g.IntN(len(g.steps)+1), step{verb: "finalize", args: arguments{"a"}})
}
