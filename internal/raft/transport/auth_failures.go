package transport

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// AuthFailure describes why this node and a peer could not authenticate each other.
type AuthFailure struct {
	Node api.NodeID
	Why  string
}

// AuthFailures lists, by ascending node id, the peers whose latest connection attempt failed authentication. Peers that do not
// answer at all are not listed.
func (t *Transport) AuthFailures() (list []AuthFailure) {
	for id, p := range *t.links.Load() {
		if no := p.link[control].authErr.Load(); no != nil {
			list = append(list, AuthFailure{id, no.Error()})
		}
	}
	slices.SortFunc(list, func(a, b AuthFailure) int { return cmp.Compare(a.Node, b.Node) })
	return list
}
