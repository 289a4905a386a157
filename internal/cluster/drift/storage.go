package drift

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// Storage returns the encryption of every node of the site. For an unchecked node, that is its last record.
func (s Site) Storage() map[api.NodeID]api.NodeStorage {
	all := map[api.NodeID]api.NodeStorage{}
	for _, id := range s.Unchecked {
		all[id] = s.Recorded[id]
	}
	for _, n := range s.Nodes {
		all[n.ID] = n.storage()
	}
	return all
}

func (n Node) storage() api.NodeStorage {
	for _, s := range n.Settings {
		if s.Name == StorageEncryption {
			return s.Storage
		}
	}
	return api.NodeStorage{}
}

// Encrypts reports whether any node of the site encrypts its files.
func (s Site) Encrypts() bool {
	for _, storage := range s.Storage() {
		if storage.Mode == api.EncryptionOn {
			return true
		}
	}
	return false
}

// Keyless lists the nodes that must not get the messages of an encrypted cluster, in ascending order.
func (s Site) Keyless() (nodes []api.NodeID) {
	for id, storage := range s.Storage() {
		if !storage.Mode.MayStore(true) {
			nodes = append(nodes, id)
		}
	}
	slices.Sort(nodes)
	return nodes
}
