package backup

import (
	"slices"

	"github.com/opencmq/cmq/internal/core/meta"
)

// secretSetting in Manifest.Protections means that the cluster had a secret.
const secretSetting = "cluster.secret_file"

// erasureSetting in Manifest.Protections means that a new generation must have no deleted messages.
const erasureSetting = "storage.erase_deadline"

// protections lists the security settings that the cluster of a backup had. Release 0.2.0 did not record them, but the metadata of the old
// cluster shows whether a node was using the cluster's secret.
func protections(m *Manifest, table *meta.Table) []string {
	if len(m.Protections) > 0 {
		return m.Protections
	}
	for _, n := range table.Nodes() {
		fingerprints := table.EncryptionKeysOf(n.ID)
		if len(fingerprints) > 0 && !slices.Contains(fingerprints, "off") { // "off": the node was giving up the secret
			return []string{secretSetting}
		}
	}
	return []string{}
}
