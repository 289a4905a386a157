package protocol

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// callAdmin sends a request to the admin API, which must succeed.
func callAdmin[Request, Response any](s *server, endpoint adminapi.Post[Request, Response], request *Request) Response {
	s.t.Helper()
	response, err := endpoint.Call(s.t.Context(), s.admin(), request)
	require.NoError(s.t, err)
	return response
}

func (s *server) admin() *adminapi.Client {
	return &adminapi.Client{URL: s.adminURL, Transport: s.client.Transport}
}

// otherAccount creates a second account, and returns the key of its root user. The key's field Account has the account's 12 digits.
func (s *server) otherAccount() adminapi.Key {
	s.t.Helper()
	account := callAdmin(s, adminapi.ChangeAccount, &adminapi.AccountChange{Do: "create", Account: "other"})
	return adminapi.Key{ID: account.Key.ID, Secret: account.Key.Secret, Account: account.Number}
}

// disabledKey returns a key of account 1 that is disabled.
func (s *server) disabledKey() adminapi.Key {
	s.t.Helper()
	key := callAdmin(s, adminapi.ChangeKey, &adminapi.KeyChange{Do: "create"})
	s.disable(key)
	return key
}

func (s *server) disable(key adminapi.Key) {
	s.t.Helper()
	callAdmin(s, adminapi.ChangeKey, &adminapi.KeyChange{Do: "disable", ID: key.ID})
}

// userWith creates a user in account 1 with the permission for these actions on all topics and queues, and returns the user's key.
func (s *server) userWith(actions ...string) adminapi.Key {
	s.t.Helper()
	return s.userWithStatements(`{"effect":"allow","action":["name/` + strings.Join(actions, `","name/`) + `"],"resource":["*"]}`)
}

// userWithStatements is like userWith for a policy with these statements.
func (s *server) userWithStatements(statements ...string) adminapi.Key {
	s.t.Helper()
	s.users++
	name := fmt.Sprint("user", s.users)
	document := `{"version":"2.0","statement":[` + strings.Join(statements, ",") + `]}`
	callAdmin(s, adminapi.ChangePolicy, &adminapi.PolicyChange{Do: "import", Name: name, Document: document})
	callAdmin(s, adminapi.ChangeUser, &adminapi.UserChange{Do: "create", User: name})
	callAdmin(s, adminapi.ChangeUser, &adminapi.UserChange{Do: "grant", User: name, Grant: adminapi.Grant{Policy: name}})
	return callAdmin(s, adminapi.ChangeKey, &adminapi.KeyChange{Do: "create", User: name})
}

// shareAsPartner lets another account produce to a queue or topic of account 1, under the name "partner". It returns a key of that account.
func (s *server) shareAsPartner(share adminapi.Share) adminapi.Key {
	s.t.Helper()
	key := s.otherAccount()
	share.Owner, share.With, share.As, share.Preset = "1", key.Account, "partner", "producer"
	callAdmin(s, adminapi.ChangeShare, &adminapi.ShareChange{Do: "share", Share: share})
	return key
}
