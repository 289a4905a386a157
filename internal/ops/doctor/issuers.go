package doctor

import (
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// judgeIssuers reports the issuers that a node cannot use.
func judgeIssuers(node string, failing []adminapi.FailingIssuer) (list []Finding) {
	for _, i := range failing {
		what := fmt.Sprintf("issuer %s has been failing for %s: %s", i.Name, time.Duration(i.Seconds)*time.Second, i.Why)
		list = append(list, Finding{Warning, node, what,
			"Sign-ins and renewals of credentials may fail. Signing keys that the node has cached last a day, or until it restarts.",
			"Repair the issuer, the network or the files in auth.issuers. The node reads the files again, so do not restart it."})
	}
	return list
}
