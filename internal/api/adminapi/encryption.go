package adminapi

import "github.com/opencmq/cmq/internal/api"

// EncryptionStatus says how the secrets in the metadata are encrypted: access keys, and the secrets that sign deliveries. Encryption
// keys are identified by their fingerprints.
type EncryptionStatus struct {
	Key       string          `json:"key"`     // from the first line of the secret; empty if the responding node has no secret
	Encrypted []EncryptedWith `json:"sealed"`  // by key
	Plaintext int             `json:"clear"`   // number of unencrypted secrets
	Without   []api.NodeID    `json:"without"` // nodes that do not have Key; nothing is encrypted with it until all have it

	// RefusedReload says why the node rejected its secret file at the last SIGHUP, and what to do. It is empty if the node accepted
	// the file.
	RefusedReload string `json:"refusedReload,omitempty"`
}

// EncryptedWith counts the secrets that are encrypted with one key.
type EncryptedWith struct {
	Key     string `json:"key"`
	Secrets int    `json:"secrets"`
}

// Left returns the number of secrets that are not encrypted with Key.
func (s *EncryptionStatus) Left() int {
	left := s.Plaintext
	for _, w := range s.Encrypted {
		if w.Key != s.Key {
			left += w.Secrets
		}
	}
	return left
}

// LostKey names an encryption key whose line of the cluster secret is lost.
type LostKey struct {
	Key string `json:"key"` // its fingerprint
}

// AbandonedKey is the result of giving up the stored secrets of a LostKey.
type AbandonedKey struct {
	Steps []string `json:"steps"` // what the operator must set again
	Left  int      `json:"left"`  // the number of secrets that still need the key
}
