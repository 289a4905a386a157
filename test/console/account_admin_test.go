//go:build integration

package console_test

import (
	"encoding/json"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// asAdministratorOf creates an account, and returns its number and a browser that is signed in as its administrator.
func (s *testConsole) asAdministratorOf(name string) (string, *testConsole) {
	var account adminapi.Account
	require.NoError(s.t, json.Unmarshal([]byte(s.asOperator(adminapi.ChangeAccount.Path, `{"do":"create","account":"`+name+`"}`)), &account))
	lead := `,"account":"` + name + `","user":"lead"`
	s.asOperator(adminapi.ChangeUser.Path, `{"do":"create"`+lead+`}`)
	s.asOperator(adminapi.ChangeUser.Path, `{"do":"grant","grant":{"policy":"account-admin"}`+lead+`}`)
	return account.Number, s.signedInAs(s.newKey(lead))
}

func (s *testConsole) signedInAs(k api.AccessKey) *testConsole {
	other := *s
	other.browser = s.newBrowser()
	other.signIn(k)
	return &other
}

func TestAdministratorManagesItsAccount(t *testing.T) {
	t.Parallel()
	s := open(t, enableMonitoring)
	shopNumber, shop := s.asAdministratorOf("shop")
	rivalNumber, rival := s.asAdministratorOf("rival")
	shop.postAccepted("new-queue", "name", "orders")
	created := shop.postAccepted("access", "do", "colleague", "user", "anna", "policy", "producer", "queue", "orders")
	printed := regexp.MustCompile(`CMQ_SECRET_ID=(\w+) CMQ_SECRET_KEY=(\w+)`).FindStringSubmatch(created)
	shop.postAccepted("alarms/rule", "name", "deep", "threshold", "10", "for", "0")
	shop.postAccepted("alarms/silences", "for", "1h")

	for _, lang := range []string{"zh", "en"} {
		shop.postAccepted("look", "lang", lang)
		for path, want := range map[string]string{
			"": map[string]string{"en": "CreateKey", "zh": "创建密钥"}[lang], "access": "anna", "access/policies": "account-admin", "access/explain": "anna", "access/shares": `name="with"`,
			"access/quotas": shopNumber, "audit": "shop/lead", "audit?only=changes&search=anna": "<ins>orders</ins>", "audit?as=csv": "user anna", "usage": "shop",
			"alarms": "cmq alarm list", "alarms/rules": "deep", "alarms/rule?rule=deep": "deep", "alarms/silences": "shop/lead", "alarms/channels": "webhook",
			"alarms/history": "cmq alarm history", "queue/orders/activity": "CreateQueue", "queue/orders/permissions": "anna",
		} {
			page := shop.page(path)
			require.Contains(t, page, want, path)
			for _, hidden := range []string{"rival", rivalNumber, key.ID, `"/operator"`} {
				require.NotContains(t, page, hidden, path)
			}
		}
	}
	for _, path := range []string{"cluster", "sites", "access/accounts"} {
		shop.pageWithStatus(401, path)
	}
	shop.pageWithStatus(404, "access?account="+rivalNumber)
	shop.pageWithStatus(403, "audit?account=rival")
	require.Contains(t, shop.postRefused("access", "do", "key create", "user", "/operator"), "operators")
	require.Contains(t, shop.postRefused("access/quotas", "audits", "on"), "not an operator key")

	anna := s.signedInAs(api.AccessKey{ID: printed[1], Secret: printed[2]})
	require.Contains(t, anna.pageWithStatus(401, "access"), "account administrator")
	require.Contains(t, anna.page("why?action=DeleteQueue&resource=orders"), "no statement of any policy allows it")
	require.Contains(t, anna.page("queue/orders/permissions"), "why?action=DeleteQueue")

	require.NotContains(t, shop.postAccepted("access/shares", "do", "share", "name", "orders", "with", rivalNumber, "preset", "viewer"), "rival")
	require.Contains(t, rival.page("access/shares"), `value="accept"`)
	rival.postAccepted("access/shares", "do", "accept", "name", "orders", "owner", shopNumber, "with", rivalNumber, "alias", "incoming")
	require.Contains(t, rival.page("queues"), "shared by shop")
	rival.page("queue/incoming")
}
