package adminapi

import "time"

// IssuingCA is a CA in the chain of a node's certificate.
type IssuingCA struct {
	Subject string    `json:"subject"`
	Begins  time.Time `json:"begins"`
	Expires time.Time `json:"expires"`
}

// UnnamedAddress is an address that a node advertises to clients, but that its certificate does not name.
type UnnamedAddress struct {
	Address string   `json:"address"` // host and port
	Names   []string `json:"names"`   // of the certificate
	// OthersNamed is set if the certificate names another node's address for the same protocol.
	OthersNamed bool `json:"othersNamed,omitempty"`
}
