package node

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/cmq"
)

// handleSiteActions serves adminapi.ActionsPath.
func (n *Node) handleSiteActions(mux *http.ServeMux) {
	for name, handler := range map[string]http.Handler{
		"DescribeSites":           n.operator(n.describeSites),
		"SwitchSite":              served(n, nil, strictly(n.switchSiteTo)),
		"ReturnSite":              served(n, nil, strictly(n.returnSite)),
		"ListUncertainMessages":   served(n, nil, strictly(n.listUncertain)),
		"SettleUncertainMessages": served(n, nil, strictly(n.settleUncertain)),
	} {
		mux.Handle("POST "+adminapi.ActionsPath+name, handler)
	}
}

// strictly makes an action refuse fields that it does not know.
func strictly[C, A any](do func(context.Context, *C) (A, error)) func(context.Context, *json.RawMessage) (A, error) {
	return func(ctx context.Context, body *json.RawMessage) (answer A, err error) {
		var c C
		if err := readStrictly(*body, &c); err != nil {
			return answer, err
		}
		return do(ctx, &c)
	}
}

func readStrictly(body []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return refusef(http.StatusBadRequest, "the request cannot be read: %v", err)
	}
	return nil
}

// describeSites is not served as the others are, because it must answer without set 0.
func (n *Node) describeSites(w http.ResponseWriter, r *http.Request, body []byte) {
	var c adminapi.DescribeSites
	if err := readStrictly(body, &c); err != nil {
		http.Error(w, err.Error(), statusOf(err))
		return
	}
	n.writeSiteStatus(r.Context(), w, c.Queues)
}

func (n *Node) switchSiteTo(ctx context.Context, c *adminapi.SwitchChange) (*adminapi.SwitchPlan, error) {
	if c.To == "" {
		return nil, refusef(http.StatusBadRequest, `"to" is missing: it names the site that takes over`)
	}
	return n.switchSite(ctx, c)
}

func (n *Node) returnSite(ctx context.Context, c *adminapi.ReturnSite) (*adminapi.SwitchPlan, error) {
	return n.switchSite(ctx, &adminapi.SwitchChange{Only: c.Only, DryRun: c.DryRun})
}

func (n *Node) listUncertain(ctx context.Context, c *adminapi.ListUncertain) (cmq.Reconciled, error) {
	return n.uncertainPage(ctx, &c.UncertainLines, cmq.Reconcile{Settled: c.Settled, Summary: c.Summary})
}

func (n *Node) settleUncertain(ctx context.Context, c *adminapi.SettleUncertain) (cmq.Reconciled, error) {
	if c.Settle == "" || len(c.Kinds)+len(c.IDs) == 0 {
		return cmq.Reconciled{}, refusef(http.StatusBadRequest, `say what to do with "settle", and to which lines with "kinds" or "ids"`)
	}
	return n.uncertainPage(ctx, &c.UncertainLines, cmq.Reconcile{Settle: c.Settle, DryRun: c.DryRun})
}

func (n *Node) uncertainPage(ctx context.Context, which *adminapi.UncertainLines, ask cmq.Reconcile) (cmq.Reconciled, error) {
	ask.From, ask.Kinds, ask.Places = which.From, which.Kinds, which.Queues
	for _, text := range which.IDs {
		id, err := strconv.ParseUint(text, 10, 64)
		if err != nil || id == 0 {
			return cmq.Reconciled{}, refusef(http.StatusBadRequest, "%.40q is no message id", text)
		}
		ask.IDs = append(ask.IDs, cmq.MsgID(id))
	}
	answer, err := n.serveReconcile(ctx, &adminapi.Reconcile{Lines: &ask, Account: which.Account})
	return answer.Lines, err
}
