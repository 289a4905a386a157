package doctor

import (
	"strings"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// judgeOpenRules names the enabled trust rules that may admit strangers.
func judgeOpenRules(states []*adminapi.State) []Finding {
	s := newestMetadata(states, func(s *adminapi.State) bool { return len(s.OpenTrustRules) > 0 })
	if s == nil {
		return nil
	}
	return []Finding{{Notice, "cluster", "these trust rules are open: " + strings.Join(s.OpenTrustRules, ", "),
		"None of their claims is known to name a subject or its owner. At a public issuer, strangers can get their roles.",
		"See the rules with cmq trust list, and add such a claim with cmq trust set."}}
}
