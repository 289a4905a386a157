package server

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/roles"
)

// blockSubs extends a block to the claims sub with which its subject has signed in, and returns them.
func (h *accessHandlers) blockSubs(ctx context.Context, b api.SubjectBlock) ([]api.SubjectBlock, error) {
	subs, err := h.findSubs(ctx, b)
	switch {
	case err != nil:
		adminapi.Warn(ctx, "the search of the audit log did not finish, so the block may miss the person's sub claim; "+
			"repeat the command, or also block the sub")
	case len(subs) == 0:
		adminapi.Warn(ctx, fmt.Sprintf("the audit log of this site has no sign-in of %q; check the spelling with: "+
			"cmq audit list. The block is stored, but without the person's sub claim it misses tokens that lack the name, "+
			"and sessions that began with an unverified address. Also block the sub, or repeat the command at the site "+
			"where the person has signed in", b.Subject))
	}
	for _, sub := range subs {
		if err := h.storeBlock(ctx, meta.BlockOfSub(b, sub.Issuer, sub.Subject)); err != nil {
			return nil, err
		}
	}
	return subs, nil
}

// findSubs searches the sign-ins that the caller may see. After an error, it returns the subs found so far.
func (h *accessHandlers) findSubs(ctx context.Context, b api.SubjectBlock) (subs []api.SubjectBlock, _ error) {
	ctx, cancel := withTimeout(ctx, callTimeout/2) // leaves time to store them
	defer cancel()
	note := func(action, on string) {
		if sub, ok := roles.BlockedSub(b, action, on); ok && !slices.Contains(subs, sub) {
			subs = append(subs, sub)
		}
	}
	for _, r := range h.RecentRequests() {
		if scopeOf(ctx).includes(r.Account) {
			note(r.Action, r.On)
		}
	}
	q, err := parseAuditQuery(scopeOf(ctx), h.Meta.Table(), url.Values{"search": {b.Subject}})
	if err != nil {
		return subs, err
	}
	q.word = b.Subject
	ledgers := ledgerHandlers{h.Node}
	for {
		q.page = adminapi.AuditPage{}
		err := ledgers.fillAuditPage(ctx, q)
		for _, r := range q.page.Records {
			note(r.Action, r.On)
		}
		if err != nil || q.page.Next == "" {
			return subs, err
		}
	}
}
