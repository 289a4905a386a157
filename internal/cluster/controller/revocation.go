package controller

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// ErrNotEnforced means that a change which takes access away is committed, but some nodes may not know of it.
var ErrNotEnforced = api.Errorf("the change is stored, but is not in force everywhere")

// command executes a change at the appropriate site and waits until the metadata cache includes it. If the change may
// take access away, it also waits until no node grants that access any more.
func (m *Meta) command(ctx context.Context, c meta.Command) (*api.Reply, error) {
	before := m.Table()
	reply, err := m.execute(ctx, c)
	if err != nil || m.cfg.Enforce == nil || !(mayRestrict(before, c) || mayRestrict(m.Table(), c)) {
		return reply, err
	}
	here := make(chan error, 1)
	go func() { here <- m.cfg.Enforce(ctx, max(reply.MetadataVersion, m.Table().Version())) }()
	var there error
	if m.cfg.Other != nil && before.Sites().Linked() && (meta.Revokes(c) || before.ChangesGlobalMetadata(c)) {
		there = m.cfg.Other.Enforce(ctx)
	}
	if err := cmp.Or(<-here, there); err != nil {
		return nil, api.Errorf("%w: %w", ErrNotEnforced, err)
	}
	return reply, nil
}

// Enforce returns nil when every change that was acknowledged before the call is in force at all nodes of this site.
func (m *Meta) Enforce(ctx context.Context) error {
	if err := m.Sync(ctx); err != nil {
		return err
	}
	return m.cfg.Enforce(ctx, m.Table().Version())
}

// mayRestrict reports whether a command may forbid a request that was allowed before.
func mayRestrict(t *meta.Table, c meta.Command) bool {
	switch c := c.(type) {
	case *meta.EndSession, *meta.DropShare:
		return true
	case *meta.SetGrant:
		return !c.Given || !c.Grant.Preset // an imported policy may deny
	case *meta.PutPolicy:
		return len(t.PolicyUsers(c.Policy.Account, c.Policy.Name)) > 0
	case *meta.PutShare:
		old := t.Share(c.Share.With, c.Share.Topic, c.Share.As)
		return old != nil && !old.IsOffer() && *old != c.Share
	case *meta.SetQueue:
		return c.Settings.SQS.Tags != nil && testsTags(t, c.Owner)
	case *meta.SetTopic:
		return c.Settings.SNS.Tags != nil && testsTags(t, c.Owner)
	}
	return meta.Revokes(c)
}

// testsTags reports whether a policy of the account may have a condition on the tags of a queue or topic.
func testsTags(t *meta.Table, account string) bool {
	return slices.ContainsFunc(t.Policies(account), func(p *api.Policy) bool {
		return strings.Contains(strings.ToLower(p.Document), "resource_tag")
	})
}
