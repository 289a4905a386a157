package sim

import (
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/keystore"
)

// This file checks invariant 3 of the two-site design: a revocation is never silently undone. The simulated operator never enables a
// key again, so a revoked key must never work again at a site that has had the revocation.

// configuredKey is in the configuration of every site, including sites that are bootstrapped after the key was revoked.
const configuredKey = "AKIDconfigured"

// keyLedger tracks the revoked keys and the ended console sessions of a run.
type keyLedger struct {
	w       *world
	revoked []*revocation
	created int

	signedOut []endedSession
	users     []*createdUser

	temporary []*api.AccessKey // one for each trust rule
	stores    map[*site]*keystore.Store
}

// revocation is a key that a site has deleted or disabled.
type revocation struct {
	key   string
	sites []*site // where the revocation is in force
}

func accessKey(id string) api.AccessKey {
	return api.AccessKey{ID: id, Secret: "secret of " + id, Owner: owner, Enabled: true}
}

// newKey returns the command that creates the next key.
func (l *keyLedger) newKey() meta.Command {
	l.created++
	return &meta.PutKey{Key: accessKey(sprint("AKIDmade", l.created))}
}

// revoke deletes or disables a key or a trust rule, and creates another key. It also changes users and accounts.
func (f *fault) revoke() {
	f.nowOrInOutage(func(at *site) {
		o, keys := f.w.operations(), at.metadata.table().Keys()
		if len(keys) == 0 {
			return
		}
		id := pick(f.rng, keys).ID
		f.logf("%s at site %d", id, at.id)
		o.change(at, pick(f.rng, []meta.Command{&meta.DeleteKey{ID: id}, &meta.EnableKey{ID: id}}), o.keys.newKey())
		o.change(at, slices.Concat(o.keys.newBlocks(at), o.keys.replaceUser(at), o.keys.newRules(at))...)
		o.accounts.change(at)
	})
}

func (s *site) accepts(key string) bool {
	if isSubject(key) {
		return !s.metadata.table().HasBlock(api.SubjectBlock{Subject: key})
	}
	k := s.metadata.table().Key(key)
	return k != nil && k.Enabled
}

func (l *keyLedger) find(key string) *revocation {
	if i := slices.IndexFunc(l.revoked, func(r *revocation) bool { return r.key == key }); i >= 0 {
		return l.revoked[i]
	}
	return nil
}

// recordRevocation records a revocation that a site has committed.
func (l *keyLedger) recordRevocation(s *site, key string) {
	t := s.metadata.table()
	if !t.Sites().Linked() && s != s.w.operations().survivor {
		return
	}
	l.w.stats.hit(map[bool]string{false: "keys revoked at the leading site", true: "keys revoked at the following site"}[t.IsMetadataFollower()])
	r := l.find(key)
	if r == nil {
		r = &revocation{key: key}
		l.revoked = append(l.revoked, r)
	}
	r.sites = append(r.sites, s)
}

// check verifies, after a change of the site's metadata, that no revoked key works there again. It also records revocations that
// have newly arrived at the site.
func (l *keyLedger) check(s *site) {
	l.checkSessions(s)
	l.checkNames(s)
	l.checkTemporaryKeys(s)
	for _, r := range l.revoked {
		stored := isSubject(r.key) || s.metadata.table().Key(r.key) != nil
		switch known := slices.Contains(r.sites, s); {
		case s.restored != nil:
			l.w.exempt(known && s.accepts(r.key), "a revoked key works at a restored site")
		case known && s.accepts(r.key):
			l.w.violation("revoked key returns", "%s was revoked at site %d, and works there again", r.key, s.id)
		case !known && stored && !s.accepts(r.key) && s.metadata.table().SharesRevocations():
			r.sites = append(r.sites, s)
		}
	}
}

// recordPropagated is called when a command has reported to the operator, without a warning, that a key is revoked. The revocation
// must then be in force at the other site too.
func (l *keyLedger) recordPropagated(key string, other *site) {
	if r := l.find(key); r != nil && other.restored == nil {
		r.sites = append(r.sites, other)
		l.check(other)
	}
}

// forgetLostWithPeer forgets the revocations that the surviving site s does not have. They are lost with the other site, and the
// operator was warned about each.
func (l *keyLedger) forgetLostWithPeer(s *site) {
	l.revoked = slices.DeleteFunc(l.revoked, func(r *revocation) bool {
		return l.w.exempt(s.restored != nil || !slices.Contains(r.sites, s), "a revocation was lost with its site")
	})
}

// checkFinal checks at the end of the run that every revocation has reached both sites.
func (l *keyLedger) checkFinal() {
	for _, r := range l.revoked {
		for _, s := range l.w.sites {
			if s.accepts(r.key) {
				l.w.violation("revoked key returns", "%s was revoked at site %d, and works at site %d in the end", r.key, r.sites[0].id, s.id)
			}
		}
	}
}

// revoke commits a revocation at this site, whichever site owns the metadata, and tries to propagate it to the other site.
func (c *siteTask) revoke(ctx context.Context, command meta.Command) error {
	if err := c.commit(ctx, command); err != nil {
		return err
	}
	c.node.markChanged()
	if other := c.site.other; c.exchangeRevocations(ctx) == nil {
		c.w.operations().keys.recordPropagated(revokedKey(command), other)
	}
	return nil
}

// revokedKey returns the id of the key that a command deletes or disables, the subject that it blocks, or "" for other commands.
func revokedKey(command meta.Command) string {
	switch c := command.(type) {
	case *meta.DeleteKey:
		return c.ID
	case *meta.BlockSubject:
		return c.Subject
	case *meta.EnableKey:
		return c.ID
	}
	return ""
}
