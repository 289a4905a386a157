package globalmeta

import (
	"slices"

	"github.com/opencmq/cmq/internal/core/meta"
)

// RevocationSum returns the checksum of this site's revocation records, which it sends to the other site.
func RevocationSum(t *meta.Table) *uint64 { return new(t.RevocationSum()) }

// MustMerge reports whether the sites have to merge their revocations before this site adopts or offers any global records. Records
// from a site that is missing a revocation would undo that revocation. other is the RevocationSum of the table from which the other
// site has responded.
func MustMerge(t *meta.Table, other *uint64) bool {
	if other == nil {
		return t.SharesRevocations() // the response came from a node with an old table
	}
	return !t.SharesRevocations() || *other != t.RevocationSum()
}

// Merges returns the commands that store the other site's revocation records. There are none if the table is up to date.
func Merges(t *meta.Table, other meta.Revocations) (commands []*meta.MergeRevocations) {
	from := t.Sites().Other.Cluster
	for chunk := range slices.Chunk(t.Revocations().Missing(other), chunkRecords) {
		commands = append(commands, &meta.MergeRevocations{From: from, Records: chunk})
	}
	if len(commands) == 0 && !t.SharesRevocations() {
		commands = append(commands, &meta.MergeRevocations{From: from})
	}
	return commands
}
