package doctor

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// noticeOptionalTLS reports nodes that have a certificate, but were not told to require it. With a client CA, Judge
// gives a warning instead.
func noticeOptionalTLS(states []*adminapi.State) (list []Finding) {
	for _, s := range states {
		if s.TLSOptional && !s.ClientCertificateOptional {
			list = append(list, Finding{Notice, fmt.Sprintf("node %d", s.Node),
				"the node has a certificate, but tls.required is false",
				"Clients that do not use TLS send their messages and secret keys unencrypted.",
				"Move all clients to TLS. Then set tls.required: true, and restart the nodes one at a time."})
		}
	}
	return mergeFindings(list)
}

// noticeWeakKey reports a first key that an earlier release has accepted.
func noticeWeakKey(states []*adminapi.State) []Finding {
	s := newestMetadata(states, func(*adminapi.State) bool { return true })
	if s == nil || !s.WeakKey {
		return nil
	}
	return []Finding{{Notice, "cluster",
		"the secret of the first access key is too short, or is the example from an earlier manual",
		"Anyone who guesses the key can read and delete the messages of its account.",
		"Create a key with cmq key create, and give it to the clients and to the nodes' configuration. " +
			"Then delete the first key with cmq key delete."}}
}
