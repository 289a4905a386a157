package accesstest

import (
	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/auth"
	"github.com/opencmq/cmq/internal/cmq"
)

// Keys are access keys by id.
type Keys map[string]*cmq.AccessKey

// Key implements auth.Keys.
func (k Keys) Key(id string) (*cmq.AccessKey, bool) {
	key, ok := k[id]
	return key, ok
}

// OneKey is the key of an account.
func OneKey(id, secret, owner string) Keys {
	return Keys{id: {ID: id, Secret: secret, Owner: owner, Enabled: true}}
}

// Principal is who signs with a key of the account.
func Principal(account string) *auth.Principal {
	who, refusal := auth.NewVerifier(auth.Config{Keys: OneKey("id", "secret", account)}).Connect([]byte("id"), nil, []byte(auth.SignConnect("", "id", "secret", false)), nil)
	if refusal != nil {
		panic(refusal)
	}
	return who
}

// Queue is a queue to somebody who may send to it.
func Queue(account, name string) access.Target {
	target, refusal := access.NewBackend(unshared{}).Authorize(&access.Caller{Who: Principal(account)}, access.SendMessage, name, "")
	if refusal != nil {
		panic(refusal)
	}
	return target
}

// unshared is a back end whose accounts share nothing.
type unshared struct{ access.Unguarded }

func (unshared) Shared(string, bool, string) *cmq.Sharing { return nil }

func (unshared) Creator(string, bool, string) string { return "" }
