package server

import (
	"net/http"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// A node that is starting or cut off still answers its operators. But it cannot know that a key is invalid or lacks a
// permission, so its refusal must allow a retry.

// keyMayBeOutdated reports whether the request is signed with an access key, and this node may lack the newest keys.
// Call it before the key is looked up, because the metadata may arrive at any moment.
func (a *authenticator) keyMayBeOutdated(r *http.Request) bool {
	s, signed := adminapi.SignatureOf(r)
	return signed && s.ID != adminapi.SecretID && !a.KeysLoaded()
}

// uncertainRefusal replaces a refusal that is based on keys which may be outdated.
func uncertainRefusal(refusal error) error {
	err := adminapi.Wrap(adminapi.CodeUnavailable,
		api.Errorf("%v; but this node may lack the newest keys and users, so try again or ask another node", refusal))
	err.Effect = api.EffectNone
	return err
}
