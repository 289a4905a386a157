//go:build integration

package console_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/oidc/oidctest"
)

func postAsOperator[In, Out any](s *testConsole, endpoint adminapi.Post[In, Out], request In) Out {
	out, err := endpoint.Call(s.t.Context(), s.cluster.Node(1).AdminClient(), &request)
	require.NoError(s.t, err)
	return out
}

// This completes TestEveryAccessAgainstEveryEnd in test/scenarios/access, whose nodes cannot reach a provider.
func TestEndingASessionFromSingleSignOn(t *testing.T) {
	t.Parallel()
	s, p := openWithProvider(t, "")
	p.SignInAs(member("readers"))
	s.page("sso/corp")
	colleague := s.browser

	inGroups := func(pattern string) adminapi.TrustConditions {
		return adminapi.TrustConditions{Issuer: "corp", Audience: oidctest.ClientID, Claims: map[string]string{"groups": pattern}}
	}
	var rule adminapi.TrustRule // each row has its own person, group, user and rule
	block := func(subject string) {
		postAsOperator(s, adminapi.BlockSubject, adminapi.SubjectBlock{Subject: subject})
	}
	onRule := func(do string) { postAsOperator(s, adminapi.TrustRuleActions[do], adminapi.TrustRuleID{ID: rule.ID}) }
	onUser := func(do string) { postAsOperator(s, adminapi.ChangeUser, adminapi.UserChange{Do: do, User: rule.User}) }
	setGroups := func(pattern string) {
		change := adminapi.TrustRuleChange{ID: rule.ID, TrustConditions: inGroups(pattern), EndCredentials: true}
		postAsOperator(s, adminapi.SetTrustRule, change)
	}
	for name, row := range map[string]struct {
		change          func(string)
		argument        string
		session, signIn int // the statuses afterwards
	}{
		"block-name":   {block, "block-name@example.com", 401, 403},
		"block-sub":    {block, "block-sub", 401, 403},
		"disable-rule": {onRule, "disable", 401, 403},
		"delete-rule":  {onRule, "delete", 401, 403},
		"reset-rule":   {onRule, "reset", 401, 200},
		"narrow-rule":  {setGroups, "narrow-rule/leads", 401, 403},
		"widen-rule":   {setGroups, "widen-rule/*", 200, 200},
		"disable-user": {onUser, "disable", 401, 403},
		"delete-user":  {onUser, "delete", 401, 403},
	} {
		t.Log(name)
		postAsOperator(s, adminapi.ChangeUser, adminapi.UserChange{Do: "create", User: name})
		rule = postAsOperator(s, adminapi.AddTrustRule, adminapi.NewTrustRule{User: name, TrustConditions: inGroups(name + "/staff")})
		p.SignInAs(map[string]any{"sub": name, "email": name + "@example.com", "groups": name + "/staff"})
		s.browser = s.newBrowser()
		s.page("sso/corp?next=topics")
		row.change(row.argument)
		s.pageWithStatus(row.session, "topics")
		s.pageWithStatus(row.signIn, "sso/corp?next=topics")
		s.browser = colleague
		s.page("topics")
	}
}
