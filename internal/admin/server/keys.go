package server

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"net/url"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// recentUseWindow is the time after a key's last use in which deleting the key needs confirmation.
const recentUseWindow = 24 * time.Hour

func (h *accessHandlers) listKeys(ctx context.Context, _ url.Values) (adminapi.Keys, error) {
	table, list := h.Meta.Table(), []adminapi.Key{}
	for _, key := range table.Keys() {
		if scopeOf(ctx).includes(key.Owner) && !key.IsRule() {
			list = append(list, keyToAdmin(table, key))
		}
	}
	return adminapi.Keys{Keys: list}, nil
}

func keyToAdmin(table *meta.Table, key *api.AccessKey) adminapi.Key {
	history := table.KeyHistory(key.ID)
	k := adminapi.Key{ID: key.ID, Account: key.Owner, Enabled: key.Enabled, Created: history.Created, LastUsed: history.Used}
	k.AccountName = table.AccountName(key.Owner)
	if key.Owner == api.Operators {
		k.Operator, k.Account = true, ""
	}
	if key.Expires != 0 {
		k.Expires = time.UnixMilli(key.Expires).UTC()
	}
	if u := table.User(key.User); u != nil {
		k.User, k.UserNumber = u.Name, u.Number
	}
	return k
}

// changeKey creates, enables, disables or deletes an access key.
func (h *accessHandlers) changeKey(ctx context.Context, c *adminapi.KeyChange) (k adminapi.Key, err error) {
	table := h.Meta.Table()
	if err := requireTable(table); err != nil {
		return k, err
	}
	if c.Do == "create" {
		return h.createKey(ctx, c)
	}
	old := scopeOf(ctx).key(table, api.StoredKeyID(c.ID))
	if old == nil {
		return k, api.ErrKeyUnknown
	}
	if old.IsRule() {
		return k, adminapi.Errorf(adminapi.CodeInvalidRequest, "this is not an access key, but a trust rule or its temporary credentials; "+
			"to end all credentials of the rule, run: cmq trust reset %s", old.ID)
	}
	if err := h.checkKeyOwner(scopeOf(ctx), old.Owner, old.User); err != nil {
		return k, err
	}
	k = keyToAdmin(table, old)
	switch c.Do {
	case "enable", "disable":
		k.Enabled = c.Do == "enable"
		err = h.Meta.Change(ctx, &meta.EnableKey{ID: c.ID, Enabled: k.Enabled})
	case "delete":
		if used := k.LastUsed; !c.Force && h.Clock.Now().Sub(used) < recentUseWindow {
			return k, adminapi.Errorf(adminapi.CodeForceRequired, "key %s was last used at %s; deleting it locks out the clients that still use it",
				c.ID, used.Format(time.RFC3339))
		}
		err = h.Meta.Change(ctx, &meta.DeleteKey{ID: c.ID})
	default:
		err = adminapi.Errorf(adminapi.CodeInvalidRequest, "unknown action %q for a key; use create, enable, disable or delete", c.Do)
	}
	if err == nil {
		h.Log.Info("an access key was changed", "key", c.ID, "do", c.Do)
	}
	return k, err
}

// checkKeyOwner keeps account administrators from the root keys of the first account. The key in the nodes' configuration is one of these,
// and it is the operators'. user is empty for the root user.
func (h *accessHandlers) checkKeyOwner(s scope, account, user string) error {
	if !s.isOperator() && user == "" && (account == api.FirstAccount || account == h.DefaultAccount) {
		return errOnlyOperators("create or change the keys of this account's root user, because the nodes' configuration has such a key; " +
			"create a key for a user instead: cmq key create USER")
	}
	return nil
}

// All accounts share the cluster's limit on keys, so account administrators have lower limits.
const (
	maxKeysOfAccount  = 200
	maxRulesOfAccount = 1_000 // one for each user
	reservedKeys      = 1_000 // of meta.MaxKeys; only operators can create them
)

// checkKeyLimits returns an error if the caller may not add a key, or a trust rule if isRule is set, to the cluster's keys and rules.
func checkKeyLimits(s scope, keys []*api.AccessKey, isRule bool) error {
	own := 0
	for _, k := range keys {
		if k.Owner == string(s) && k.IsRule() == isRule {
			own++
		}
	}
	switch {
	case s.isOperator() && len(keys) >= meta.MaxKeys:
		return adminapi.Errorf(adminapi.CodeConflict, "the cluster has %d keys, which is the maximum; delete an unused key", meta.MaxKeys)
	case s.isOperator():
	case isRule && own >= maxRulesOfAccount:
		return adminapi.Errorf(adminapi.CodeConflict, "the account has %d trust rules, which is the maximum for its administrators; "+
			"delete an unused rule, or ask an operator to add this one", maxRulesOfAccount)
	case !isRule && own >= maxKeysOfAccount:
		return adminapi.Errorf(adminapi.CodeConflict, "the account has %d keys, which is the maximum for its administrators; "+
			"delete an unused key, or ask an operator to create this one", maxKeysOfAccount)
	case len(keys) >= meta.MaxKeys-reservedKeys:
		return adminapi.Errorf(adminapi.CodeConflict, "the cluster is close to its limit of %d keys, and the remaining keys are reserved for operators; "+
			"ask an operator to create this key", meta.MaxKeys)
	}
	return nil
}

// createKey creates a random access key. If the request names no owner, the key belongs to the root user of the caller's account, or of
// the first account for an operator.
func (h *accessHandlers) createKey(ctx context.Context, c *adminapi.KeyChange) (k adminapi.Key, err error) {
	if !c.Expires.IsZero() && !c.Expires.After(h.Clock.Now()) {
		return k, adminapi.Errorf(adminapi.CodeInvalidRequest, "the key's expiry time is in the past: %s", c.Expires.Format(time.RFC3339))
	}
	s := scopeOf(ctx)
	if c.Operator {
		if !s.isOperator() {
			return k, errOnlyOperators("create an operator key")
		}
		if c.Account+c.User != "" {
			return k, adminapi.Errorf(adminapi.CodeInvalidRequest, "an operator key cannot belong to a user or an account, "+
				"because it applies to the whole cluster")
		}
		return h.generateKey(ctx, api.Operators, "", c.Expires)
	}
	table := h.Meta.Table()
	if s.isOperator() && c.Account+c.User == "" {
		return h.generateKey(ctx, h.DefaultAccount, "", c.Expires)
	}
	a, err := s.account(table, c.Account)
	if err != nil {
		return k, err
	}
	if c.User == "" {
		return h.generateKey(ctx, a.Number, "", c.Expires)
	}
	u, err := s.user(table, a, c.User)
	switch {
	case err != nil:
		return k, err
	case u.Root():
		return h.generateKey(ctx, u.Account, "", c.Expires)
	}
	k, err = h.generateKey(ctx, u.Account, u.Number, c.Expires)
	if errors.Is(err, api.ErrKeyLimit) && keysByUser(h.Meta.Table())[u.Number] >= meta.MaxKeysOfUser {
		err = adminapi.Errorf(adminapi.CodeConflict, "user %s already has two keys, which is the maximum: "+
			"find the unused key with cmq key list, and delete it", u.Name)
	}
	return k, err
}

// generateKey generates and stores an access key. A zero expires means that the key never expires. The result is the only place where the
// secret is revealed.
func (h *accessHandlers) generateKey(ctx context.Context, owner, user string, expires time.Time) (adminapi.Key, error) {
	s := scopeOf(ctx)
	if err := h.checkKeyOwner(s, owner, user); err != nil {
		return adminapi.Key{}, err
	}
	if err := checkKeyLimits(s, h.Meta.Table().Keys(), false); err != nil {
		return adminapi.Key{}, err
	}
	key := api.AccessKey{ID: "AKID" + randomHex(8), Secret: randomHex(16), Owner: owner, User: user, Enabled: true}
	if !expires.IsZero() {
		key.Expires = expires.UnixMilli()
	}
	stored := key
	stored.Secret = h.EncryptKey(&key)
	if err := h.Meta.Change(ctx, &meta.AddKey{Key: stored}); err != nil {
		return adminapi.Key{}, err
	}
	h.Log.Info("an access key was created", "key", key.ID, "account", owner, "user", user)
	k := keyToAdmin(h.Meta.Table(), &key)
	k.Secret = key.Secret
	return k, nil
}

// randomHex returns the given number of random bytes in hexadecimal.
func randomHex(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b) // never fails
	return hex.EncodeToString(b)
}
