package roles

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/oidc"
)

const whyUnnamed = "the issuer's name_claim is missing or unverified, so the token may be a blocked person's; see: cmq trust blocks"

// mayBeBlocked reports whether a person signs in without a name, while a block knows only the name of its subject.
// Workloads have no names. Their rules have another audience, or name their sub or their client.
func (s *Service) mayBeBlocked(token *oidc.Token, rule *api.AccessKey) bool {
	if !token.IsUnnamedSignIn(rule.Trust.Audience) {
		return false
	}
	for claim, pattern := range rule.Trust.Claims.Map() {
		if (claim == "sub" || oidc.NamesParty(claim)) && !matches(pattern, rule.Trust.Audience) {
			return false
		}
	}
	return s.Keys.HasBlockWithoutSub(rule)
}

// tokenActions are the actions whose audit records end with a result of describeToken.
var tokenActions = []string{"AssumeRoleWithWebIdentity", "ListRolesForWebIdentity", "ConsoleSignIn"}

// BlockedSub returns the issuer and the claim sub of the token in an audit record, if the block names its subject.
// The token's signature was valid.
func BlockedSub(b api.SubjectBlock, action, on string) (sub api.SubjectBlock, ok bool) {
	start := strings.IndexByte(on, '"')
	if start < 0 || !slices.Contains(tokenActions, action) {
		return sub, false
	}
	var t oidc.Token
	_, err := fmt.Sscanf(on[start:], "%q (sub %q) of %s", &t.Name, &t.Subject, &t.Issuer)
	if err != nil {
		_, err = fmt.Sscanf(on[start:], "%q of %s", &t.Name, &t.Issuer)
		t.Subject = t.Name
	}
	id := identify(&t)
	ok = err == nil && (b.Issuer == "" || b.Issuer == t.Issuer) && id.BelongsTo(b.Subject)
	return api.SubjectBlock{Account: b.Account, Issuer: t.Issuer, Subject: t.Subject}, ok
}
