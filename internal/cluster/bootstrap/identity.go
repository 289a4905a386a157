package bootstrap

import (
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// Promise and Enter turn decisions into changes of a node's stored identity. Each takes the current identity and returns the new
// one. The caller must write it durably before acting on the decision.

// Promise returns the identity of a node that has promised to bootstrap the planned cluster.
func (p *Plan) Promise(id datadir.Identity) datadir.Identity {
	id.Promised, id.Sets = p.Cluster, p.Sets
	return id
}

// AfterPromises returns the coordinator's next step after it has asked all other nodes to promise. It may complete the bootstrap
// only if every node has responded and none has refused.
func (p *Plan) AfterPromises(self *Node, responses []Node, refused []string) Decision {
	present := []api.NodeID{self.ID}
	for i := range responses {
		present = append(present, responses[i].ID)
	}
	if len(refused) > 0 || len(Missing(self.Nodes, present)) > 0 {
		return wait("not all nodes have agreed to bootstrap the cluster %s", strings.Join(refused, "; "))
	}
	return Decision{Step: Complete, Cluster: p.Cluster, Stamp: p.Cluster}
}

// Enter returns the identity of a node that joins a cluster or completes its bootstrap. promised is the promise that the node held
// when the decision was made. Enter returns false if the node has made another promise since then; the caller must then decide
// again.
func (d *Decision) Enter(id datadir.Identity, promised datadir.Number) (datadir.Identity, bool) {
	if id.Promised != promised {
		return id, false
	}
	if d.Step == Join { // the sets already have a history on other nodes, so this node must not create initial replicas
		id.Promised, id.Sets = 0, nil
	}
	id.ID, id.Stamp = d.Cluster, d.Stamp
	id.IndexOffset = d.IndexOffset
	return id, true
}
