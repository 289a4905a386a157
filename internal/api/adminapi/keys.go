package adminapi

import "time"

// Keys lists the access keys, sorted by id.
type Keys struct {
	Keys []Key `json:"keys"`
}

// Key is an access key.
type Key struct {
	ID          string    `json:"id"`
	Secret      string    `json:"secret,omitempty"`  // only in the response that created the key
	Account     string    `json:"account,omitempty"` // the account that the key gives access to; empty for an operator
	AccountName string    `json:"accountName,omitempty"`
	User        string    `json:"user,omitempty"` // name of its user; empty for a root user or an operator
	UserNumber  string    `json:"userNumber,omitempty"`
	Operator    bool      `json:"operator"` // it has permissions for the cluster, and none for messages
	Enabled     bool      `json:"enabled"`
	Expires     time.Time `json:"expires,omitzero"`  // it is rejected from this time on; zero: never
	Created     time.Time `json:"created,omitzero"`  // zero: created at bootstrap, or before keys could be managed
	LastUsed    time.Time `json:"lastUsed,omitzero"` // accurate to some minutes; zero: not used since use has been recorded
}

// KeyChange is a request to change an access key.
type KeyChange struct {
	Do       string    `json:"do"`                 // create, enable, disable or delete
	ID       string    `json:"id,omitempty"`       // the key's id; not used with create
	Operator bool      `json:"operator,omitempty"` // to create: for an operator
	Account  string    `json:"account,omitempty"`  // to create: name or number; empty: the first
	User     string    `json:"user,omitempty"`     // to create: name or number; empty: the root user
	Expires  time.Time `json:"expires,omitzero"`   // to create: when the key expires; zero: never
	Force    bool      `json:"force,omitempty"`    // to delete: even if the key was used recently
}
