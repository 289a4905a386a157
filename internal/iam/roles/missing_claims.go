package roles

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/iam/oidc"
)

// AddUserInfo asks the provider for more claims, if a rule needs one that the token lacks. accessToken may be empty. A failure is
// only logged, because the token's own claims may satisfy another rule.
func (s *Service) AddUserInfo(ctx context.Context, token *oidc.Token, accessToken string) {
	if accessToken == "" || len(s.missingClaims(token)) == 0 {
		return
	}
	if err := token.AddUserInfo(ctx, accessToken); err != nil {
		s.Logger.Warn("a sign-in continues with the claims of its ID token", "error", err)
	}
}

// Advice tells a person without a role how to get a claim that the provider has omitted, or is empty. It names no rule.
func (s *Service) Advice(token *oidc.Token) string {
	var all []string
	for _, claim := range s.missingClaims(token) {
		if advice := token.Advice(claim); advice != "" && !slices.Contains(all, advice) {
			all = append(all, advice)
		}
	}
	return strings.Join(all, ". Also, ")
}

// missingClaims lists the claims that the rules for the token's issuer and audience need, and that the token lacks.
func (s *Service) missingClaims(token *oidc.Token) (claims []string) {
	rules, _ := s.Keys.Rules() // AssumeWithToken refuses while they are not current
	for i := range rules {
		if t := &rules[i].Trust; t.Issuer == token.Issuer && slices.Contains(token.Audiences, t.Audience) {
			claims = slices.AppendSeq(claims, maps.Keys(t.Claims.Map()))
		}
	}
	if slices.Contains(claims, "email") && len(token.EmailVerified()) == 0 {
		claims = append(claims, "email_verified")
	}
	slices.Sort(claims)
	return slices.DeleteFunc(slices.Compact(claims), func(name string) bool { return len(token.Values(name)) > 0 })
}

// adviceOn returns the end of a mismatch's text.
func adviceOn(token *oidc.Token, claim string) string {
	if advice := token.Advice(claim); advice != "" {
		return "; " + advice
	}
	return ""
}
