package sim

import (
	"fmt"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/keystore"
	"github.com/opencmq/cmq/internal/iam/vault"
)

// This file adds trust rules to the keys that keys.go revokes. The real key store of each site must accept a temporary key exactly
// while the key's rule is usable and its subject is not blocked there, whichever site has issued it.

// siteMetadata gives a key store the current table of a site. The simulator calls no other method.
type siteMetadata struct {
	keystore.Meta
	site *site
}

// Table implements keystore.Meta.
func (m siteMetadata) Table() *meta.Table { return m.site.metadata.table() }

// storeAt returns the key store of a site. It is kept, so that its cache sees the changes of the metadata.
func (l *keyLedger) storeAt(s *site) *keystore.Store {
	if l.stores[s] == nil {
		if l.stores == nil {
			l.stores = map[*site]*keystore.Store{}
		}
		l.stores[s] = keystore.New(siteMetadata{site: s}, vault.New(vault.Config{}), nil, []string{"k8s"})
	}
	return l.stores[s]
}

// newRules returns the commands that add a rule for the operators and one for the newest user, if the seed has rules.
func (l *keyLedger) newRules(at *site) (commands []meta.Command) {
	if !l.w.knobs.trustRules {
		return nil
	}
	rules := []api.AccessKey{{Owner: api.Operators}}
	if len(l.users) > 0 {
		rules = append(rules, api.AccessKey{Owner: owner, User: l.users[len(l.users)-1].Number})
	}
	for _, rule := range rules {
		l.created++
		rule.ID = fmt.Sprintf("%s%016x", api.RulePrefix, l.created)
		rule.Secret, rule.Enabled, rule.Trust = "secret of "+rule.ID, true, api.Trust{Issuer: "k8s", Audience: rule.ID}
		commands = append(commands, &meta.AddTrustRule{Rule: rule})
	}
	return commands
}

// subjectPrefix and the id of a rule name the subject of the rule's temporary key. keys.go tracks the block of a subject
// like the revocation of a key with that name.
const subjectPrefix = "pod of "

func isSubject(key string) bool { return strings.HasPrefix(key, subjectPrefix) }

// newBlocks returns the command that blocks the subject of the newest temporary key.
// It spares every second key, so that blocks do not hide a fault in the revocation of rules.
func (l *keyLedger) newBlocks(at *site) []meta.Command {
	if len(l.temporary)%2 == 0 {
		return nil
	}
	subject := subjectPrefix + api.StoredKeyID(l.temporary[len(l.temporary)-1].ID)
	return []meta.Command{&meta.BlockSubject{Subject: subject}}
}

// issue gets a temporary key under a rule that a site has just added.
func (l *keyLedger) issue(s *site, rule string) {
	key, ok := l.storeAt(s).Issue(api.TemporaryID{Rule: rule, Expires: 1 << 31, Subject: subjectPrefix + rule})
	if !ok {
		l.w.violation("temporary key", "site %d has added %s, and cannot issue a key under it", s.id, rule)
		return
	}
	l.temporary = append(l.temporary, key)
	l.w.stats.hit("temporary keys issued")
}

// checkTemporaryKeys checks that a temporary key works at a site, with the same secret, exactly while its rule does.
func (l *keyLedger) checkTemporaryKeys(s *site) {
	table := s.metadata.table()
	for _, issued := range l.temporary {
		rule := table.Key(api.StoredKeyID(issued.ID))
		key, known := l.storeAt(s).Key(issued.ID)
		should := rule != nil && table.Usable(rule) && s.accepts(subjectPrefix+rule.ID)
		if works := known && *key == *issued; works != should {
			l.w.violation("temporary key", "at site %d, %s works: %t; its rule and subject work: %t", s.id, issued.ID, works, should)
		}
		if rule != nil && table.Usable(rule) && !should {
			l.w.stats.hit("temporary keys of blocked subjects checked")
		}
		if rule != nil && !rule.Enabled {
			l.w.stats.hit("temporary keys of disabled rules checked")
		}
	}
}
