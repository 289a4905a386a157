package adminapi

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// TrustRules lists trust rules, sorted by id.
type TrustRules struct {
	Rules   []TrustRule `json:"rules"`
	Issuers []string    `json:"issuers"` // the names in the responding node's setting auth.issuers

	OwnIssuers []string `json:"ownIssuers,omitempty"` // the issuers that are not well-known public services
}

// TrustRule says who may get temporary credentials for a user, or for the operator's role.
type TrustRule struct {
	ID          string `json:"id"`
	Account     string `json:"account,omitempty"` // empty for the operator's role
	AccountName string `json:"accountName,omitempty"`
	User        string `json:"user,omitempty"`
	UserNumber  string `json:"userNumber,omitempty"`
	Operator    bool   `json:"operator"`
	RoleARN     string `json:"roleArn"` // the value for AWS_ROLE_ARN
	TrustConditions
	Enabled  bool      `json:"enabled"`
	Created  time.Time `json:"created,omitzero"`
	LastUsed time.Time `json:"lastUsed,omitzero"` // of its credentials; accurate to some minutes

	MaxDurationSeconds int64 `json:"maxDurationSeconds,omitempty"` // of its credentials; 0: 12 hours
	Open               bool  `json:"open,omitempty"`               // none of its claims is known to name a subject or its owner
}

// TrustConditions has either an issuer with an audience and claims, or the callers of AssumeRole.
type TrustConditions struct {
	Issuer   string            `json:"issuer,omitempty"`
	Audience string            `json:"audience,omitempty"`
	Claims   map[string]string `json:"claims,omitempty"` // a value may end with * or begin with *@

	// In a response, FromAccount is empty for a user of the rule's own account, and FromUser is then a name. Otherwise both are numbers.
	FromAccount string `json:"fromAccount,omitempty"`
	FromUser    string `json:"fromUser,omitempty"`
	ExternalID  string `json:"externalId,omitempty"`
}

// ConditionsOf converts stored conditions.
func ConditionsOf(t *api.Trust) TrustConditions {
	return TrustConditions{
		Issuer: t.Issuer, Audience: t.Audience, Claims: t.Claims.Map(),
		FromAccount: t.FromAccount, FromUser: t.FromUser, ExternalID: t.ExternalID,
	}
}

// Trust is the inverse of ConditionsOf. It does not replace names by numbers.
func (c TrustConditions) Trust() api.Trust {
	return api.Trust{
		Issuer: c.Issuer, Audience: c.Audience, Claims: api.NewTextMap(c.Claims),
		FromAccount: c.FromAccount, FromUser: c.FromUser, ExternalID: c.ExternalID,
	}
}

// String describes the conditions with the names of the flags of cmq trust add.
func (c TrustConditions) String() string {
	var parts []string
	add := func(name, value string) {
		if value != "" {
			parts = append(parts, name+" "+value)
		}
	}
	add("issuer", c.Issuer)
	add("audience", c.Audience)
	for _, name := range slices.Sorted(maps.Keys(c.Claims)) {
		add("claim", name+"="+c.Claims[name])
	}
	add("from-account", c.FromAccount)
	add("from-user", c.FromUser)
	add("external-id", c.ExternalID)
	return strings.Join(parts, ", ")
}

// TrustRuleID names a trust rule.
type TrustRuleID struct {
	ID string `json:"id"`
}

// TrustRuleActions has the endpoints that change an existing rule, by the last part of their paths.
var TrustRuleActions = map[string]Post[TrustRuleID, TrustRule]{
	"enable": EnableTrustRule, "disable": DisableTrustRule, "reset": ResetTrustRule, "delete": DeleteTrustRule,
}

// NewTrustRule is a request to add a trust rule.
type NewTrustRule struct {
	Account  string `json:"account,omitempty"` // name or number; empty: the caller's, or the first for an operator
	User     string `json:"user,omitempty"`    // name or number
	Operator bool   `json:"operator,omitempty"`
	TrustConditions
	Disabled bool `json:"disabled,omitempty"`
	DryRun   bool `json:"dryRun,omitempty"` // only check the request; the id in the response is empty unless the rule exists

	MaxDurationSeconds int64 `json:"maxDurationSeconds,omitempty"` // of its credentials, from 900 to 43,200
	AllowOpen          bool  `json:"allowOpen,omitempty"`          // accept a rule that may admit strangers
	AllowUnknownIssuer bool  `json:"allowUnknownIssuer,omitempty"` // the rule admits nobody until the issuer is configured
}

// TrustRuleChange is a request to replace the conditions of a trust rule.
type TrustRuleChange struct {
	ID string `json:"id"`
	TrustConditions
	MaxDurationSeconds int64 `json:"maxDurationSeconds,omitempty"` // of new credentials; 0: unchanged
	AllowOpen          bool  `json:"allowOpen,omitempty"`          // accept conditions that may admit strangers
	EndCredentials     bool  `json:"endCredentials,omitempty"`     // accept conditions that exclude subjects; the id changes
	DryRun             bool  `json:"dryRun,omitempty"`             // only check the request
}

// SubjectBlock names the block of a person or workload.
type SubjectBlock struct {
	Account string `json:"account,omitempty"` // empty: the caller's, or for an operator all accounts and the operator's role
	Issuer  string `json:"issuer,omitempty"`  // empty: all issuers
	Subject string `json:"subject"`           // the name in the audit log, or the claim sub
}

// Block is a SubjectBlock in a response.
type Block struct {
	SubjectBlock
	AccountName string    `json:"accountName,omitempty"`
	Since       time.Time `json:"since,omitzero"` // only in a list
	Subs        []string  `json:"subs,omitempty"` // the claims sub of the subject's sign-ins, which are blocked with it
}

// Blocks lists blocks, sorted by account, issuer and subject.
type Blocks struct {
	Blocks []Block `json:"blocks"`
}

// BlockResult is a new block, with the keys and rules that its subject has created.
type BlockResult struct {
	Block
	Keys  []Key       `json:"keys"`
	Rules []TrustRule `json:"rules"`
}
