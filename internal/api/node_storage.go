package api

// EncryptionMode says whether a node encrypts its files. The values are stored.
type EncryptionMode string

// The modes.
const (
	EncryptionUnset EncryptionMode = ""    // the node has no storage key, which may be a mistake
	EncryptionOn    EncryptionMode = "on"  // the node has a storage key, and encrypts with it
	EncryptionOff   EncryptionMode = "off" // the operator has chosen plaintext with storage.encryption: off
)

// MayStore reports whether a node in this mode may get the messages of a cluster. It is the rule for every new disk: that
// of a founding or joining node, of a new replica, of a queue that moves, and of a second site.
func (m EncryptionMode) MayStore(clusterEncrypts bool) bool {
	return !clusterEncrypts || m != EncryptionUnset
}

// AdviceStorageKey says what to do about a node that MayStore refuses.
const AdviceStorageKey = "restart it with storage.key_file or storage.key_command, " +
	"or with storage.encryption: off to allow plaintext"

// NodeStorage describes the encryption of a node's data directory.
type NodeStorage struct {
	Mode EncryptionMode `json:"mode,omitempty"`
	Keys string         `json:"keys,omitempty"` // the fingerprints of the keys that its files need, separated by commas
}
