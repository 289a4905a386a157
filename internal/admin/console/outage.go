package console

import (
	"net/http"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/ops/doctor"
)

// A node without a majority cannot tell whether a key has been revoked, so it accepts no session. There is one
// exception: it tells an operator's session, checked against the last known keys, which nodes it reaches. The admin
// server tells the same key as much. The page has no form, and nothing about accounts or messages.

// outagePage is one node's view of the others. That node cannot tell a lost majority from being cut off itself.
type outagePage struct {
	Self   api.NodeID
	Nodes  []outageRow
	Silent []api.NodeID
}

type outageRow struct {
	adminapi.Node
	Silent   bool
	QuietFor int64 // milliseconds without a response, counted at most from this node's start
}

// showNotReady responds in place of every page while the node lacks current keys. The status is always 503, so that a
// proxy tries another node.
func (v *pageRequest) showNotReady() {
	if data := v.outage(); data != nil {
		v.Commands = []string{"cmq cluster status"}
		v.render(http.StatusServiceUnavailable, "outage", v.t("outage.title", data.Self), data)
		return
	}
	if !v.Live && !v.isRepetition() {
		v.Bad = v.t("form.noEffect")
	}
	v.showFailure(http.StatusServiceUnavailable, "error.starting", nil)
}

// outage returns nil unless an operator has asked for a page, and this node knows the cluster's nodes.
func (v *pageRequest) outage() *outagePage {
	if !v.Live {
		return nil
	}
	key := v.sessionKeyIn(v.config.LastKnownKeys, operatorCookie)
	if key == nil || key.Owner != api.Operators {
		return nil
	}
	state, err := adminapi.GetState.Call(v.r.Context(), v.adminAs(key), nil)
	if err != nil || len(state.Nodes) == 0 {
		return nil
	}
	data := &outagePage{Self: state.Node}
	for _, n := range state.Nodes {
		row := outageRow{Node: n, Silent: n.ID != state.Node && doctor.IsSilent(&state, n.ID)}
		if n.Quiet != nil {
			row.QuietFor = *n.Quiet
		}
		if row.Silent {
			data.Silent = append(data.Silent, n.ID)
		}
		data.Nodes = append(data.Nodes, row)
	}
	return data
}
