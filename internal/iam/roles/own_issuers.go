package roles

import (
	"net/url"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// OpenWarning is for a rule that is open, and was accepted without --allow-open.
const OpenWarning = "none of the rule's claims is known to name a subject or its owner; " +
	"check that no stranger can get a matching token from the issuer"

// publicIssuers give tokens to anyone who registers. An entry without a slash covers the whole host. The other hosts
// also have a path for each customer.
var publicIssuers = []string{
	"token.actions.githubusercontent.com/", "github.com", "gitlab.com", "codeberg.org", "gitee.com", "agent.buildkite.com",
	"oidc.circleci.com/", "oidc.vercel.com/", "oidc.codefresh.io", "oidc.deno.com", "app.terraform.io", "app.eu.terraform.io",
	"api.pulumi.com", "oauth2.sigstore.dev", "huggingface.co", "cognito-identity.amazonaws.com",
	"accounts.google.com", "appleid.apple.com", "facebook.com", "linkedin.com", "slack.com", "login.salesforce.com",
	"api.login.yahoo.com", "login.live.com",
	"login.microsoftonline.com/common", "login.microsoftonline.com/organizations", "login.microsoftonline.com/consumers",
	"login.microsoftonline.com/" + personalAccounts, "sts.windows.net/" + personalAccounts,
}

// personalAccounts is the tenant of Microsoft's personal accounts.
const personalAccounts = "9188040d-6c67-4c5b-b112-36a304b66dad"

// IsOwnIssuer reports whether the issuer with this claim iss is not a well-known public service.
func IsOwnIssuer(iss string) bool {
	if !strings.Contains(iss, "://") { // some of Google's tokens have no scheme
		iss = "https://" + iss
	}
	u, err := url.Parse(strings.ToLower(iss))
	if err != nil {
		return true
	}
	host := strings.TrimPrefix(u.Hostname(), "www.")
	customer, _, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	return !slices.Contains(publicIssuers, host) && !slices.Contains(publicIssuers, host+"/"+customer)
}

// NeedsAllowOpen reports whether a new rule is refused without --allow-open. At a company's own issuer, any claim
// that tells its subjects apart is enough. At other issuers, the rule must not be open.
func NeedsAllowOpen(t *api.Trust, atOwnIssuer bool) bool {
	for claim, pattern := range t.Claims.Map() {
		if atOwnIssuer && limitsSubject(claim, pattern) {
			return false
		}
	}
	return IsOpen(t)
}

// commonClaims have the same value in the tokens of unrelated subjects, or a value that each subject can choose.
var commonClaims = []string{
	"iss", "aud", "azp", "exp", "iat", "nbf", "jti", "nonce", "typ", "ver", "scope", "scp", "acr", "amr", "auth_time",
	"email_verified", "token_use", "name", "given_name", "family_name", "nickname", "locale",
	"ref", "ref_type", "ref_protected", "environment", "event_name", "workflow", "runner_environment", "repository_visibility",
}

// limitsSubject reports whether a condition excludes some subjects. It also judges stored rules, so it must
// accept all that it has ever accepted.
func limitsSubject(claim, pattern string) bool {
	if slices.Contains(commonClaims, claim) || slices.Contains(publicGroups, pattern) {
		return false
	}
	prefix, isPrefix := strings.CutSuffix(pattern, "*")
	if !isPrefix {
		return pattern != "*@"
	}
	for _, common := range []string{
		"system:serviceaccount:", "system:serviceaccounts:", "repo:", "project_path:", "organization:", "spiffe://",
	} {
		owner, found := strings.CutPrefix(prefix, common)
		if strings.HasPrefix(common, prefix) || (found && !strings.ContainsAny(owner, ":/")) {
			return false
		}
	}
	// An address can begin with any text. auth0|* and https://* name only a provider or a scheme.
	endsWith := func(suffix string) bool { return strings.HasSuffix(prefix, suffix) }
	return claim != "email" && !slices.ContainsFunc([]string{"@", "|", "://"}, endsWith)
}
