package console

import (
	"errors"
	"strings"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// upgradePage shows which release each node runs, and whether the node can be stopped for an upgrade.
type upgradePage struct {
	adminapi.Levels
	NoStop []string // for each node, why it cannot be stopped, or ""
}

func (v *pageRequest) upgrade() error {
	levels, err := adminapi.GetLevels.Call(v.r.Context(), v.admin(), nil)
	if err != nil {
		return err
	}
	data := &upgradePage{levels, make([]string, len(levels.Nodes))}
	var asked sync.WaitGroup
	for i, n := range levels.Nodes {
		asked.Go(func() { data.NoStop[i] = v.whyCannotStop(n.Node) })
	}
	asked.Wait()
	v.Commands = []string{"cmq cluster version"}
	return v.renderPage("upgrade", v.t("tab.upgrade"), data)
}

func (v *pageRequest) finalize() error {
	what := v.t("upgrade.finalize")
	if !v.confirmed(&confirmation{Title: what, Button: what, Type: v.Cluster, Command: "cmq cluster version --finalize",
		Says: []string{v.t("upgrade.noWayBack")}}) {
		return nil
	}
	result, err := adminapi.FinalizeUpgrade.Call(v.r.Context(), v.admin(), nil)
	if err == nil && len(result.Behind) > 0 {
		return errors.New(v.t("upgrade.behind") + " " + api.JoinIDs(result.Behind))
	}
	if err == nil {
		return v.redirectDone("access", "cluster/upgrade")
	}
	if len(result.Waits) > 0 {
		return errors.New(strings.Join(result.Waits, "; "))
	}
	return err
}
