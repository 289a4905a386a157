package roles

import (
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// ErrOpen refuses a rule for which NeedsAllowOpen is true.
var ErrOpen = api.Errorf("any subject of the issuer could match the rule, because none of its claims is known to name a " +
	"subject or its owner. Add a claim such as sub=system:serviceaccount:shop:orders, repository=acme/* or groups=payments. " +
	"If no stranger can get a matching token, add --allow-open (in a file, allow-open: true)")

// nameClaims name a subject, a group or a tenant if their whole value is given. Claims such as actor and job_workflow_ref
// are missing on purpose: a stranger's repository can run your public workflow, or run a job when you comment there.
var nameClaims = []string{
	"sub", "oid", "tid", "hd", "org_id", "roles", "cognito:groups", "realm_access/roles",
	"kubernetes.io/namespace", "kubernetes.io/serviceaccount/uid",
	"repository_id", "repository_owner", "repository_owner_id", "enterprise", "enterprise_id", // GitHub
	"namespace_id", "project_id", // GitLab
	"organization_id", "organization_slug", "terraform_organization_id", "terraform_organization_name",
	"oidc.circleci.com/project-id", "workspaceUuid", "repositoryUuid",
}

// pathClaims begin with an owner, which a slash ends.
var pathClaims = []string{"repository", "workflow_ref", "project_path", "namespace_path", "groups"}

// subjectPrefixes begin all subjects of a well-known issuer. A namespace, an organization or a trust domain follows.
var subjectPrefixes = []string{"system:serviceaccount:", "repo:", "project_path:", "organization:", "org/", "spiffe://"}

// publicGroups contain every subject.
var publicGroups = []string{"system:authenticated", "system:serviceaccounts"}

// publicDomains give an address to anyone.
var publicDomains = []string{
	"gmail.com", "googlemail.com", "outlook.com", "hotmail.com", "live.com", "yahoo.com", "icloud.com", "proton.me",
	"qq.com", "163.com", "126.com", "users.noreply.github.com", "developer.gserviceaccount.com", "appspot.gserviceaccount.com",
}

// IsOpen reports whether a rule trusts tokens without a claim that is known to exclude strangers.
func IsOpen(t *api.Trust) bool {
	for claim, pattern := range t.Claims.Map() {
		if bindsOwner(claim, pattern) {
			return false
		}
	}
	return t.Issuer != ""
}

func bindsOwner(claim, pattern string) bool {
	isAddress, isPath := claim == "email" || claim == "upn", slices.Contains(pathClaims, claim)
	prefix, suffix, hasStar := strings.Cut(pattern, "*")
	switch {
	case !hasStar:
		isPublic := slices.Contains(publicGroups, pattern) || pattern == personalAccounts
		return (isAddress || isPath || slices.Contains(nameClaims, claim)) && !isPublic
	case isAddress:
		return len(suffix) > 1 && !slices.Contains(publicDomains, strings.ToLower(suffix[1:]))
	case isPath: // acme* also matches acme-fake
		return strings.Contains(strings.TrimLeft(prefix, "/"), "/")
	}
	return claim == "sub" && slices.ContainsFunc(subjectPrefixes, func(common string) bool {
		owner, found := strings.CutPrefix(prefix, common)
		return found && strings.IndexAny(owner, ":/") > 0
	})
}
