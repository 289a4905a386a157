package accountcmd

import (
	"encoding/json"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/output"
)

type accountView struct {
	Name    string `json:"name"`
	ID      string `json:"id"`
	Enabled bool   `json:"enabled"`
	Queues  int    `json:"queues"`
	Topics  int    `json:"topics"`
	Users   int    `json:"users"`
	adminapi.Quotas
	Audits    bool   `json:"auditsMessages"`
	SecretID  string `json:"secretId,omitempty"` // SecretID and SecretKey are set only for a newly created account
	SecretKey string `json:"secretKey,omitempty"`
}

func viewOfAccount(a adminapi.Account) accountView {
	v := accountView{a.Name, a.Number, a.Enabled, a.Queues, a.Topics, a.Users, a.Quotas, a.Audits, "", ""}
	if a.Key != nil {
		v.SecretID, v.SecretKey = a.Key.ID, a.Key.Secret
	}
	return v
}

type userView struct {
	Name        string      `json:"name"`
	ID          string      `json:"id"`
	Account     string      `json:"account"`
	AccountName string      `json:"accountName,omitempty"`
	GuestOf     string      `json:"guestOf,omitempty"`
	Enabled     bool        `json:"enabled"`
	Policies    []grantView `json:"policies"`
	Keys        int         `json:"keys"`
}

type grantView struct {
	Policy string `json:"policy"`
	Queue  string `json:"queue,omitempty"`
	Topic  string `json:"topic,omitempty"`
}

func viewOfUser(u adminapi.User) userView {
	grants := output.Map(u.Policies, func(g adminapi.Grant) grantView { return grantView(g) })
	return userView{u.Name, u.Number, u.Account, u.AccountName, u.Guest, u.Enabled, grants, u.Keys}
}

type policyView struct {
	Name     string          `json:"name"`
	Preset   bool            `json:"preset"`
	Version  uint64          `json:"version,omitempty"`
	Users    []string        `json:"users"`
	Notes    []string        `json:"notes,omitempty"` // after an import: the parts of the document that have no effect in cmq
	Document json.RawMessage `json:"document"`
}

func viewOfPolicy(p adminapi.Policy) policyView {
	return policyView{p.Name, p.Preset, p.Version, p.Users, p.Notes, json.RawMessage(p.Document)}
}

type accessDecisionView struct {
	Allowed     bool            `json:"allowed"`
	User        string          `json:"user"`
	UserID      string          `json:"userId"`
	Account     string          `json:"account"`
	AccountName string          `json:"accountName,omitempty"`
	Action      string          `json:"action"`
	Resource    string          `json:"resource"`
	Reason      string          `json:"reason"`
	Policy      string          `json:"policy,omitempty"`
	Number      int             `json:"statementNumber,omitempty"`
	Statement   json.RawMessage `json:"statement,omitempty"`
}

func viewOfAccessDecision(a adminapi.ExplainResult) accessDecisionView {
	return accessDecisionView{a.Allowed, a.User, a.Number, a.Account, a.AccountName, a.Action, a.Resource, a.Reason, a.Policy, a.Statement, json.RawMessage(a.Text)}
}

type keyView struct {
	SecretID    string    `json:"secretId"`
	SecretKey   string    `json:"secretKey,omitempty"` // only for a newly created key
	Account     string    `json:"account,omitempty"`
	AccountName string    `json:"accountName,omitempty"`
	User        string    `json:"user,omitempty"` // the user's name; empty for the root user
	UserID      string    `json:"userId,omitempty"`
	Operator    bool      `json:"operator"`
	Enabled     bool      `json:"enabled"`
	Created     time.Time `json:"created,omitzero"`
	LastUsed    time.Time `json:"lastUsed,omitzero"`
	Expires     time.Time `json:"expires,omitzero"`
}

func viewOfKey(k adminapi.Key) keyView {
	return keyView{k.ID, k.Secret, k.Account, k.AccountName, k.User, k.UserNumber, k.Operator, k.Enabled, k.Created, k.LastUsed, k.Expires}
}
