package console

import (
	"errors"
	"html/template"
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
	Form   template.URL // of the page of the form that was submitted, with its input; may be empty
}

type outageRow struct {
	adminapi.Node
	Silent   bool
	QuietFor int64 // milliseconds without a response, counted at most from this node's start
}

// showNotReady responds in place of every page while the node lacks current keys. The status is always 503, so that a
// proxy tries another node.
func (v *pageRequest) showNotReady() {
	switch {
	case v.Live:
	case v.isRepetition():
		v.Bad = v.t("form.repeated")
	default:
		v.Bad = v.t("form.noEffect")
	}
	if !v.showOutage(http.StatusServiceUnavailable) {
		v.showFailure(http.StatusServiceUnavailable, "error.starting", nil)
	}
}

// showOutageAfter is showOutage for a form during which the node has lost the majority.
func (v *pageRequest) showOutageAfter(failure error) bool {
	refusal, byAdmin := errors.AsType[*adminapi.Error](failure)
	if byAdmin && refusal.Status >= http.StatusInternalServerError && v.mayHaveChanged.Load() {
		v.warn(v.t("form.unknownEffect")) // failureText adds this only to the errors of queues and topics
	}
	return v.showOutage(http.StatusBadGateway) // a proxy would repeat a 503
}

// showOutage renders the table of nodes, and reports whether the user may see it.
func (v *pageRequest) showOutage(status int) bool {
	data := v.outage()
	if data == nil {
		return false
	}
	if form := v.saveDraft(); form != "" {
		data.Form = link(v.Up + localPath(form))
	}
	v.Commands = []string{"cmq cluster status"}
	v.render(status, "outage", v.t("outage.title", data.Self), data)
	return true
}

// outage returns nil unless the request is an operator's, and this node knows the cluster's nodes.
func (v *pageRequest) outage() *outagePage {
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
