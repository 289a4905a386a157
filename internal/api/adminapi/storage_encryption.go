package adminapi

// StorageEncryption is the encryption of one node's files. Keys are named by their fingerprints.
type StorageEncryption struct {
	Key          string   `json:"key,omitempty"`          // encrypts new files; empty if they are not encrypted
	Needed       []string `json:"needed,omitempty"`       // the keys without which the node does not start
	HasPlaintext bool     `json:"hasPlaintext,omitempty"` // some or all files may be unencrypted

	// Converting is set while files are rewritten, because encryption was turned on or off or the key was replaced.
	Converting bool   `json:"converting,omitempty"`
	FilesLeft  int    `json:"filesLeft,omitempty"`
	BytesLeft  int64  `json:"bytesLeft,omitempty"`
	Problem    string `json:"problem,omitempty"` // why the conversion cannot finish

	RefusedReload string `json:"refusedReload,omitempty"` // why the node could not start with the keys that it read last

	DamagedHeaders int `json:"damagedHeaders,omitempty"` // found since the node started, whether or not they were repaired
}

// Enabled reports whether the node encrypts new files. s may be nil.
func (s *StorageEncryption) Enabled() bool { return s != nil && s.Key != "" }

// KeyUse names the storage keys of a node that does not answer, or belongs to the other site.
type KeyUse struct {
	Node    string `json:"node"`              // such as "node 2 of site-2"
	Keys    string `json:"keys,omitempty"`    // their fingerprints, separated by commas
	Unknown bool   `json:"unknown,omitempty"` // the node may need any key; Keys is its last report, if there is one
}

// UnmetEncryption lists the queues and topics whose attributes ask for encryption, and the nodes that do not provide it.
type UnmetEncryption struct {
	Count int      `json:"count"`           // of the queues and topics
	Names []string `json:"names,omitempty"` // of the first few; only an operator gets them
	Nodes []string `json:"nodes,omitempty"` // such as "node 2 of site-2"
	// Unknown names the nodes that do not answer.
	Unknown []string `json:"unknown,omitempty"`
}
