package doctor

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// saturatedLink reports a link that is too slow for its forwarded requests or its replication.
func saturatedLink(node string, a, b api.NodeID) Finding {
	return Finding{Notice, node, fmt.Sprintf("the link between nodes %d and %d is saturated", min(a, b), max(a, b)),
		"Requests and copies that cross it are slow.", "Check the bandwidth between the two nodes, and what else uses it."}
}

// overloadedLink reports a saturated link for which the node refuses requests.
func overloadedLink(node string, a, b api.NodeID) Finding {
	f := saturatedLink(node, a, b)
	f.Level, f.Means = Warning, "Requests that it cannot carry in time are being refused, and clients retry them."
	return f
}

// noticeSaturatedLinks names the full links that cause no refusals. Any large copy fills a link, which must not fail a script.
func noticeSaturatedLinks(states []*adminapi.State) (list []Finding) {
	for _, s := range states {
		node := fmt.Sprintf("node %d", s.Node)
		for _, o := range s.Nodes {
			if o.Saturated && !o.Refusing {
				list = append(list, saturatedLink(node, s.Node, o.ID))
			}
		}
		if s.Site == nil {
			continue
		}
		for _, t := range s.Site.Troubles() {
			if t.Kind == adminapi.TroubleSaturated {
				list = append(list, Finding{Notice, node, t.What, t.Means, t.Do})
			}
		}
	}
	return mergeFindings(list)
}
