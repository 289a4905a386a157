package roles

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/oidc"
)

const whyBlocked = "the subject is blocked; see: cmq trust blocks"

// isBlocked reports whether a block names the subject of a key, or one of the unverified names of its token.
func (s *Service) isBlocked(id api.TemporaryID, unverified []string, rule *api.AccessKey) bool {
	id.Rule = rule.ID
	return s.Keys.Blocked(id) || slices.ContainsFunc(unverified, func(name string) bool {
		return s.Keys.Blocked(withName(id, name))
	})
}

// withName returns the id that a key would have if its token had a name. The id's subject must be the claim sub.
func withName(id api.TemporaryID, name string) api.TemporaryID {
	id.Subject, id.Fingerprint = name, api.SubjectFingerprint(id.Subject)
	return id
}

// describeToken begins with the quoted name, for api.Audited.DeriveSubject. BlockedSub parses it, also in
// stored records. OpenID Connect limits a subject to 255 characters.
func describeToken(t *oidc.Token) string {
	if t.Name != t.Subject {
		return fmt.Sprintf("%.255q (sub %.255q) of %s", t.Name, t.Subject, t.Issuer)
	}
	if names := t.UnverifiedNames(); len(names) > 0 {
		return fmt.Sprintf("%.255q of %s (unverified name %.255q)", t.Subject, t.Issuer, names[0])
	}
	return fmt.Sprintf("%.255q of %s", t.Subject, t.Issuer)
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
	var unverified string
	_, err := fmt.Sscanf(on[start:], "%q (sub %q) of %s", &t.Name, &t.Subject, &t.Issuer)
	if err != nil {
		// Most records end after the issuer, which is an error for Sscanf.
		_, _ = fmt.Sscanf(on[start:], "%q of %s (unverified name %q)", &t.Name, &t.Issuer, &unverified)
		t.Subject = t.Name
	}
	id := identify(&t)
	named := withName(id, unverified)
	isSubject := id.BelongsTo(b.Subject) || named.HasName(b.Subject)
	ok = isSubject && t.Issuer != "" && (b.Issuer == "" || b.Issuer == t.Issuer)
	return api.SubjectBlock{Account: b.Account, Issuer: t.Issuer, Subject: t.Subject}, ok
}
