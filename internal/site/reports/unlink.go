package reports

import (
	"context"
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
	"github.com/opencmq/cmq/internal/site/reconcile"
)

// peerHasFailedOver reports whether the other site is known to have failed over, and so may store a reconciliation report.
func peerHasFailedOver(s *api.Sites) bool { return s.FailoverAcked != 0 || s.PeerFailover != nil }

// CheckPeerReport refuses to end the link while the other site has uncertain messages that this site does not have. A site that does
// not respond may be gone for good, so it does not block the unlink: abandoned then describes what may be lost with it.
func (r *Reporter) CheckPeerReport(ctx context.Context, s *api.Sites) (abandoned []string, err error) {
	if !peerHasFailedOver(s) && s.LastFailover() == nil {
		return nil, nil
	}
	ctx, cancel := clock.WithTimeout(ctx, r.node.Clock, local.CallTimeout/2) // leave the other half for the unlink
	defer cancel()
	other := s.Other.Name
	there, err := link.CallJSON[adminapi.Reconciled](ctx, r.link, link.Reports, forwardedReconcile{Ask: adminapi.Reconcile{Remaining: true}})
	switch {
	case err != nil:
	case there.Remaining.Entries > 0:
		return nil, api.ErrSite("%s has unsettled entries in its reconciliation report (%d), and may have the only copies of these messages; "+
			"first restore them with cmq site reconcile --restore, or save them with --export and remove them with --dismiss", other, there.Remaining.Entries)
	case there.Remaining.Unreported > 0:
		return nil, api.ErrSite("%s has not completed the reconciliation report of the forced failover (queues and topics missing: %d); "+
			"resume the link if it is paused. When cmq site reconcile shows the entries, restore them with --restore, "+
			"or save them with --export and remove them with --dismiss",
			other, there.Remaining.Unreported)
	default:
		return nil, nil
	}
	if peerHasFailedOver(s) {
		abandoned = append(abandoned,
			other+" is unreachable and has done a forced failover: unlinking abandons its reconciliation report, and the messages that only that site has")
	}
	if took := s.LastFailover(); took != nil && took.Committed && s.FailoverAckedByPeer < took.SwitchID {
		abandoned = append(abandoned, other+" has not come back since the forced failover: unlinking abandons the messages that it acknowledged "+
			"but did not replicate, and no reconciliation report will list them")
	}
	return abandoned, nil
}

// pendingReportWork answers the other site's CheckPeerReport.
func (r *Reporter) pendingReportWork(ctx context.Context) (left adminapi.ReportRemainder, err error) {
	left.Entries, _, err = reconcile.CountOpen(ctx, r.sites)
	if err != nil && !errors.Is(err, api.ErrQueueNotExist) {
		return left, err
	}
	for _, set := range r.meta.Table().DataSets() {
		mirrors, err := r.sets.Mirrors(ctx, set)
		if err != nil {
			return left, err
		}
		for _, s := range mirrors {
			if s.Role == api.MirrorActive || s.Role == api.MirrorDemoted && !s.Reported {
				left.Unreported++
			}
		}
	}
	return left, nil
}
