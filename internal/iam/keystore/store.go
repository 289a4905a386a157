// Package keystore gives the front ends and the admin server the access keys and permissions of the current metadata. A Store
// implements the interfaces of package auth: it decrypts the secrets of keys, and compiles and caches the policies of users. It also
// records in the metadata when keys were last used, and which console sessions have ended.
package keystore

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/vault"
)

// Meta is the part of the metadata service that a Store uses.
type Meta interface {
	Table() *meta.Table
	Change(ctx context.Context, c meta.Command) error
}

// Store is a node's view of access keys and permissions. It is safe for concurrent use.
type Store struct {
	meta        Meta
	vault       *vault.Vault
	clock       clock.Clock
	permissions permissionCache
	issuers     *issuerNames
	derived     *derivedKeys
	stale       func() bool // see UnlessStale; may be nil
}

// issuerNames has the issuers that some node lists. The temporary keys of all other issuers are disabled.
type issuerNames struct {
	own    []string
	others atomic.Pointer[[]string]
}

func (i *issuerNames) contains(name string) bool {
	others := i.others.Load()
	return slices.Contains(i.own, name) || (others != nil && slices.Contains(*others, name))
}

// New returns a Store. issuers has the names of the issuers that this node lists.
func New(m Meta, v *vault.Vault, c clock.Clock, issuers []string) *Store {
	derived := &derivedKeys{byID: map[string]*derivedKey{}}
	return &Store{meta: m, vault: v, clock: c, issuers: &issuerNames{own: issuers}, derived: derived}
}

// SetOtherIssuers replaces the names of the issuers that the other nodes of both sites list.
func (k *Store) SetOtherIssuers(names []string) { k.issuers.others.Store(&names) }

// UnlessStale returns a Store that has no keys, like that of a starting node, while stale reports that the metadata may be outdated.
func (k *Store) UnlessStale(stale func() bool) *Store {
	return &Store{meta: k.meta, vault: k.vault, clock: k.clock, issuers: k.issuers, derived: k.derived, stale: stale}
}

func (k *Store) isStale() bool { return k.stale != nil && k.stale() }

// Key implements auth.Keys. It also finds temporary keys, but no trust rules, which cannot sign.
func (k *Store) Key(id string) (*api.AccessKey, bool) {
	if k.isStale() {
		return nil, false
	}
	return k.find(id)
}

// Absent implements auth.Loading. It looks the key up last, because the key may arrive at any moment.
func (k *Store) Absent(id string) bool {
	if !k.Loaded() {
		return false
	}
	_, found := k.find(id)
	return !found
}

func (k *Store) find(id string) (*api.AccessKey, bool) {
	table := k.meta.Table()
	if api.IsTemporaryID(id) {
		return k.temporary(table, id)
	}
	stored := table.Key(id)
	if stored == nil || stored.IsRule() {
		return nil, false
	}
	key, ok := k.vault.Key(stored)
	if ok && key.Enabled && !table.Usable(stored) {
		return disabled(key), true
	}
	return key, ok
}

func disabled(key *api.AccessKey) *api.AccessKey {
	off := *key
	off.Enabled = false
	return &off
}

// Loaded implements auth.Loading. A starting node knows no key until it has the metadata. A node that is missing a line of the
// cluster secret cannot decrypt all keys.
func (k *Store) Loaded() bool {
	if k.isStale() { // first, because a table from before this check may be outdated
		return false
	}
	table := k.meta.Table()
	return table.Version() > 0 && len(k.vault.MissingKeys(table)) == 0
}

// EndedSessions implements console.Keys. The sessions of temporary keys are recorded under their rule.
func (k *Store) EndedSessions(key string) api.EndedSessions {
	return k.meta.Table().KeyHistory(api.StoredKeyID(key)).Sessions
}

// EndSession implements console.Keys.
func (k *Store) EndSession(ctx context.Context, key string, session api.ConsoleSession) error {
	return k.meta.Change(ctx, &meta.EndSession{Key: api.StoredKeyID(key), Session: session})
}

const (
	// UseCheckInterval is how often a node collects the keys that were used, and passes them to ReportUses.
	UseCheckInterval = time.Second
	// useReportInterval is how old the recorded last use of a key may get, so a key in constant use costs one log entry per interval.
	useReportInterval = 5 * time.Minute
)

// ReportUses records the last use of keys in the metadata. It skips keys with a recent record, and removes every handled key from
// used.
func (k *Store) ReportUses(ctx context.Context, used map[string]bool) {
	table, now := k.meta.Table(), k.clock.Now()
	var ids []string
	for id := range used {
		if stored := api.StoredKeyID(id); stored != id {
			delete(used, id)
			used[stored] = true
		}
	}
	for id := range used {
		if table.Key(id) == nil || now.Sub(table.KeyHistory(id).Used) < useReportInterval {
			delete(used, id)
		} else {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, k.clock, UseCheckInterval)
	defer cancel()
	if err := k.meta.Change(ctx, &meta.RecordKeyUse{IDs: ids}); err == nil {
		clear(used)
	}
}
