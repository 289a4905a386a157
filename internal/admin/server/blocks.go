package server

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

func (h *accessHandlers) listBlocks(ctx context.Context, _ url.Values) (adminapi.Blocks, error) {
	table, list := h.Meta.Table(), []adminapi.Block{}
	for _, b := range table.Blocks() {
		if scopeOf(ctx).includes(b.Account) {
			list = append(list, blockToAdmin(table, b))
		}
	}
	return adminapi.Blocks{Blocks: list}, nil
}

func blockToAdmin(table *meta.Table, b meta.Block) adminapi.Block {
	return adminapi.Block{
		SubjectBlock: adminapi.SubjectBlock(b.SubjectBlock), AccountName: table.AccountName(b.Account), Since: b.Since,
		Subs: b.Subs,
	}
}

// parseBlock checks a request, and limits it to the caller's account.
func parseBlock(s scope, table *meta.Table, c *adminapi.SubjectBlock) (b api.SubjectBlock, err error) {
	isPlain := c.Subject == strings.Trim(c.Subject, " *") && !strings.ContainsFunc(c.Subject, unicode.IsControl)
	if c.Subject == "" || len(c.Subject) > api.MaxBlockedSubject || !isPlain {
		return b, adminapi.Errorf(adminapi.CodeInvalidRequest, "give one subject exactly as cmq audit list shows it: "+
			"1 to %d bytes, without wildcards, control characters or surrounding spaces", api.MaxBlockedSubject)
	}
	b = api.SubjectBlock(*c)
	b.Account, err = s.reportAccount(table, c.Account)
	return b, err
}

func (h *accessHandlers) blockSubject(ctx context.Context, c *adminapi.SubjectBlock) (r adminapi.BlockResult, err error) {
	s, table := scopeOf(ctx), h.Meta.Table()
	b, err := parseBlock(s, table, c)
	namesIssuer := func(rule *api.AccessKey) bool { return rule.Trust.Issuer == b.Issuer } // other nodes may list it
	switch {
	case err != nil:
		return r, err
	case b.Issuer != "" && !slices.Contains(h.Issuers, b.Issuer) && !slices.ContainsFunc(table.TrustRules(), namesIssuer):
		return r, h.errUnknownIssuer(b.Issuer)
	}
	if err := h.storeBlock(ctx, b); err != nil {
		return r, err
	}
	h.Log.Info("a subject was blocked", "subject", b.Subject, "issuer", b.Issuer, "account", b.Account)
	subs, err := h.blockSubs(ctx, b)
	if err != nil {
		return r, err
	}
	table = h.Meta.Table()
	r.Block = blockToAdmin(table, meta.Block{SubjectBlock: b})
	for _, sub := range subs {
		r.Subs = append(r.Subs, sub.Subject)
	}
	r.Keys, r.Rules = []adminapi.Key{}, []adminapi.TrustRule{}
	for _, key := range table.Keys() {
		switch {
		case !scope(b.Account).includes(key.Owner):
		case !key.Creator.Is(b) && !slices.ContainsFunc(subs, key.Creator.Is):
		case key.IsRule():
			r.Rules = append(r.Rules, h.ruleToAdmin(table, key))
		default:
			r.Keys = append(r.Keys, keyToAdmin(table, key))
		}
	}
	return r, nil
}

func (h *accessHandlers) storeBlock(ctx context.Context, b api.SubjectBlock) error {
	if !h.Meta.Table().HasRoomForBlock(b, string(scopeOf(ctx))) {
		return adminapi.Errorf(adminapi.CodeConflict, "there are too many blocks; "+
			"remove those of subjects that their issuer has deleted, with: cmq trust unblock")
	}
	return h.Meta.Change(ctx, &meta.BlockSubject{SubjectBlock: b})
}

func (h *accessHandlers) unblockSubject(ctx context.Context, c *adminapi.SubjectBlock) (none adminapi.Block, _ error) {
	table := h.Meta.Table()
	b, err := parseBlock(scopeOf(ctx), table, c)
	if err != nil {
		return none, err
	}
	if !table.HasBlock(b) {
		return none, adminapi.Errorf(adminapi.CodeNotFound, "there is no block with this subject, issuer and account; "+
			"see: cmq trust blocks")
	}
	if err := h.Meta.Change(ctx, &meta.UnblockSubject{SubjectBlock: b}); err != nil {
		return none, err
	}
	h.Log.Info("a subject was unblocked", "subject", b.Subject, "issuer", b.Issuer, "account", b.Account)
	return blockToAdmin(table, meta.Block{SubjectBlock: b}), nil
}
