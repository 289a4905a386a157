package access

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/policy"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// team is an account with an administrator.
type team struct {
	adminapi.Account
	key   adminapi.Key     // of the administrator
	admin *adminapi.Client // signs with key, at the address for clients
	sdk   *client.Client   // signs with key
}

func mustPost[Request, Response any](t testing.TB, c *adminapi.Client, e adminapi.Post[Request, Response], request Request) Response {
	t.Helper()
	response, err := e.Call(t.Context(), c, &request)
	require.NoError(t, err)
	return response
}

// startTeamCluster starts one node that keeps usage and audit records, and waits for the newest feature level.
func startTeamCluster(t *testing.T, change ...nodetest.Option) (*nodetest.Cluster, *adminapi.Client) {
	c := nodetest.Start(t, 1, append(change, func(o *node.Options) { o.KeepAudit, o.KeepUsage = time.Hour, time.Hour })...)
	require.Eventually(t, func() bool {
		table := c.Node(1).Meta.Table()
		return table.Level() == api.NewestLevel && table.QueueByID(api.AuditLedger) != nil
	}, nodetest.StepTimeout, 10*time.Millisecond)
	return c, c.Node(1).AdminClient()
}

// signedClient returns a client that signs with a key, for a base URL in the in-memory network.
func signedClient(base string, k adminapi.Key) *adminapi.Client {
	return &adminapi.Client{
		URL: base, Credentials: adminapi.Credentials{ID: k.ID, Key: []byte(k.Secret)}, Transport: &http.Transport{DialContext: nodetest.Dial, DisableKeepAlives: true},
	}
}

func atClientAddress(c *nodetest.Cluster, k adminapi.Key) *adminapi.Client {
	return signedClient("http://"+c.Machine(1).Addr.HTTP+adminapi.ClientPrefix, k)
}

func atAdminAddress(c *nodetest.Cluster, k adminapi.Key) *adminapi.Client {
	return signedClient("http://"+c.Machine(1).Addr.Admin, k)
}

// newUserKey creates a user with presets or policies, and returns its key.
func newUserKey(t testing.TB, by *adminapi.Client, account, user string, grants ...adminapi.Grant) adminapi.Key {
	t.Helper()
	mustPost(t, by, adminapi.ChangeUser, adminapi.UserChange{Do: "create", Account: account, User: user})
	for _, g := range grants {
		mustPost(t, by, adminapi.ChangeUser, adminapi.UserChange{Do: "grant", Account: account, User: user, Grant: g})
	}
	return mustPost(t, by, adminapi.ChangeKey, adminapi.KeyChange{Do: "create", Account: account, User: user})
}

// newTeam creates an account whose administrator is NAME-admin.
func newTeam(c *nodetest.Cluster, name string) *team {
	operator := c.Node(1).AdminClient()
	x := &team{Account: mustPost(c.T, operator, adminapi.ChangeAccount, adminapi.AccountChange{Do: "create", Account: name})}
	x.key = newUserKey(c.T, operator, name, name+"-admin", adminapi.Grant{Policy: policy.AccountAdmin})
	x.admin, x.sdk = atClientAddress(c, x.key), c.CMQWithKey(1, x.key)
	return x
}

func (x *team) createQueue(t *testing.T, name string) {
	t.Helper()
	_, err := x.sdk.CreateQueue(t.Context(), name, client.Settings{})
	require.NoError(t, err)
}

// sendRaw sends a request to any endpoint, and returns the status and the body of the response.
func sendRaw(t *testing.T, c *adminapi.Client, route adminapi.Route, input string) (int, string) {
	t.Helper()
	var status int
	var body []byte
	recording := *c
	recording.Transport = adminapi.HandlerTransport(func(w http.ResponseWriter, r *http.Request) {
		response, err := c.Transport.RoundTrip(r)
		require.NoError(t, err)
		defer response.Body.Close()
		status = response.StatusCode
		body, err = io.ReadAll(response.Body)
		require.NoError(t, err)
	})
	if route.Method == http.MethodPost {
		_, _ = adminapi.Post[[]byte, []byte]{Route: route}.Call(t.Context(), &recording, new([]byte(input))) // the transport has recorded the result
	} else {
		query, err := url.ParseQuery(input)
		require.NoError(t, err)
		_, _ = adminapi.Get[[]byte]{Route: route}.Call(t.Context(), &recording, query)
	}
	return status, string(body)
}

// TestAdminPermissionMatrix calls every endpoint with every kind of key, at both addresses.
func TestAdminPermissionMatrix(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		shop := newTeam(c, "shop")
		mustPost(t, operator, adminapi.ChangePolicy, adminapi.PolicyChange{
			Do: "import", Account: "shop", Name: "all", Document: `{"version":"2.0","statement":[{"effect":"allow","action":"*","resource":"*"}]}`,
		})
		manager := newUserKey(t, operator, "shop", "max", adminapi.Grant{Policy: "manager"}, adminapi.Grant{Policy: "QCloudTDMQFullAccess"}, adminapi.Grant{Policy: "all"})
		disabled := newUserKey(t, operator, "shop", "gone", adminapi.Grant{Policy: policy.AccountAdmin})
		mustPost(t, operator, adminapi.ChangeUser, adminapi.UserChange{Do: "disable", Account: "shop", User: "gone"})
		operatorKey := mustPost(t, operator, adminapi.ChangeKey, adminapi.KeyChange{Do: "create", Operator: true})
		keys := map[string]adminapi.Key{
			"administrator": shop.key, "root": *shop.Key, "manager": manager, "configured": {ID: nodetest.KeyID, Secret: nodetest.Secret},
			"disabled": disabled, "wrong secret": {ID: shop.key.ID, Secret: "wrong"}, "unsigned": {}, "operator": operatorKey,
		}
		for _, route := range adminapi.Routes() {
			for name, key := range keys {
				valid := name == "administrator" || name == "root" || name == "manager" || name == "configured"
				allowed := route.Access == adminapi.AnyKey && valid || route.Access == adminapi.AccountAdmin && name == "administrator"
				clients := []*adminapi.Client{atClientAddress(c, key)}
				local := route.Access == adminapi.Public || route.Access.IsDiagnostic() // the test is a local operator
				if !local && !route.InMemory && name != "unsigned" && name != "operator" {
					clients = append(clients, atAdminAddress(c, key))
				}
				for _, at := range clients {
					status, body := sendRaw(t, at, route, map[string]string{http.MethodGet: route.Selector, http.MethodPost: "{}"}[route.Method])
					assert.Equal(t, allowed, status != http.StatusForbidden, "%s%s as %s: %d %s", at.URL, route.Path, name, status, body)
				}
			}
		}
	})
}

// foreignRequests has, for each endpoint that is open to accounts, requests of an administrator that name something outside its account. A
// request is a query or a JSON body. One that begins with + succeeds, and must show nothing of the other account.
var foreignRequests = map[string][]string{
	"GET /v1/caller":             {"+"},
	"GET /cluster/accounts":      {"+", "account=rival", "account=ACCOUNT", "account=rivak", "account=1"},
	"GET /cluster/keys":          {"+"},
	"GET /cluster/users":         {"+", "account=rival", "user=USER", "user=ACCOUNT"},
	"GET /cluster/policies":      {"+", "account=rival"},
	"GET /cluster/shares":        {"+"},
	"GET /cluster/usage":         {"+", "+by=account", "account=rival"},
	"GET /v1/audit":              {"+", "+search=rival", "+queue=rival-queue", "account=ACCOUNT"},
	"GET /cluster/alarms":        {"+", "owner=rival", "account=rival", "account=operators"},
	"GET /cluster/alarms/events": {"+", "owner=ACCOUNT"},
	"GET /v1/trust":              {"+", "account=rival", "user=USER"},
	"POST /v1/trust/add": {
		`{"account":"rival","user":"rival-admin","fromUser":"rival-admin"}`, `{"user":"USER","fromAccount":"OWN"}`, `{"user":"shop-admin","fromAccount":"rival"}`,
		`{"user":"shop-admin","fromUser":"USER"}`, `{"operator":true}`,
	},
	"GET /v1/trust/blocks":   {"+"},
	"POST /v1/trust/block":   {`{"subject":"x","account":"rival"}`, `{"subject":"x","account":"operators"}`},
	"POST /v1/trust/unblock": {`{"subject":"rival-person"}`, `{"subject":"rival-person","account":"ACCOUNT"}`},
	"POST /v1/trust/set":     {`{"id":"RULE","fromAccount":"OWN","endCredentials":true}`},
	"POST /v1/trust/enable":  {`{"id":"RULE"}`},
	"POST /v1/trust/disable": {`{"id":"RULE"}`},
	"POST /v1/trust/reset":   {`{"id":"RULE"}`},
	"POST /v1/trust/delete":  {`{"id":"RULE"}`},
	"POST /cluster/keys": {
		`{"do":"create","operator":true}`, `{"do":"create","account":"rival"}`, `{"do":"create","account":"operators"}`, `{"do":"create","account":"1"}`,
		`{"do":"create","user":"USER"}`, `{"do":"create","user":"ACCOUNT"}`, `{"do":"create","user":"1"}`, `{"do":"disable","id":"KEY"}`,
		`{"do":"enable","id":"KEY"}`, `{"do":"delete","id":"KEY","force":true}`, `{"do":"disable","id":"OPERATOR"}`, `{"do":"delete","id":"OPERATOR","force":true}`,
	},
	"POST /cluster/users": {
		`{"do":"create","account":"rival","user":"x"}`, `{"do":"create","user":"x","guest":"rival"}`, `{"do":"delete","user":"USER"}`,
		`{"do":"disable","user":"USER"}`, `{"do":"grant","user":"USER","grant":{"policy":"viewer"}}`,
		`{"do":"revoke","user":"USER","grant":{"policy":"account-admin"}}`, `{"do":"grant","user":"shop-admin","grant":{"policy":"rival-policy"}}`,
	},
	"POST /cluster/policies": {
		`{"do":"delete","account":"rival","name":"rival-policy"}`, `{"do":"delete","name":"rival-policy"}`, `{"do":"import","account":"ACCOUNT","name":"x"}`,
	},
	"POST /cluster/shares": {
		`{"do":"share","owner":"ACCOUNT","queue":"rival-queue","with":"shop","preset":"consumer"}`, `{"do":"accept","owner":"ACCOUNT","queue":"rival-queue"}`,
		`{"do":"unshare","owner":"ACCOUNT","queue":"rival-queue","with":"1"}`, `{"do":"accept","queue":"orders","with":"ACCOUNT"}`,
		`{"do":"share","queue":"orders","with":"rival","preset":"consumer"}`, `{"do":"share","queue":"orders","with":"ACCOUNT","as":"rival-queue","preset":"consumer"}`,
	},
	"POST /v1/addresses/resolve": {
		`+{"address":"arn:aws:sqs:r:OWN:orders"}`, `{"address":"arn:aws:sqs:r:000000000001:orders"}`, `{"address":"http://h/000000000001/orders"}`,
	},
	"POST /cluster/explain": {
		`{"key":"KEY","action":"SendMessage","resource":"q"}`, `{"key":"OPERATOR","action":"SendMessage","resource":"q"}`,
		`{"user":"USER","action":"SendMessage","resource":"q"}`, `{"account":"rival","user":"root","action":"SendMessage","resource":"q"}`,
	},
	"POST /cluster/alarms": {
		`{"do":"put-rule","rule":{"name":"x","scopes":["node"],"metric":"down"}}`, `{"do":"put-rule","rule":{"name":"x","scopes":["cluster"],"metric":"active"}}`,
		`{"do":"put-rule","rule":{"name":"x","scopes":["queue"],"metric":"active","account":"ACCOUNT"}}`,
		`{"do":"put-rule","rule":{"name":"ACCOUNT/x","scopes":["queue"],"metric":"active"}}`,
		`{"do":"put-rule","rule":{"name":"x","scopes":["queue"],"metric":"active","channels":["rival-channel"]}}`,
		`{"do":"delete-rule","name":"rival-rule"}`, `{"do":"delete-rule","name":"ACCOUNT/rival-rule"}`, `{"do":"delete-rule","owner":"rival","name":"rival-rule"}`,
		`{"do":"delete-channel","name":"rival-channel"}`, `{"do":"test-channel","name":"rival-channel"}`, `{"do":"test-channel","name":"ACCOUNT/rival-channel"}`,
		`{"do":"silence","silence":{"account":"ACCOUNT","until":"UNTIL"}}`, `{"do":"silence","silence":{"rule":"replica-missing","until":"UNTIL"}}`,
		`{"do":"unsilence","id":1}`, `{"do":"unsilence","id":2}`, `{"do":"acknowledge","id":1}`, `{"do":"acknowledge","id":2}`,
	},
}

// settingsOf returns everything that an account administrator could change.
func settingsOf(table *meta.Table) string {
	var records [][]byte
	for _, x := range table.GlobalRecords() {
		records = append(records, x.CanonicalBytes())
	}
	rules := table.AlarmRules()
	for _, owner := range table.AlarmOwners() {
		rules = append(rules, table.AlarmRulesOf(owner)...)
	}
	return string(api.Payload([]any{
		records, rules, len(table.AllAlarmChannels()), table.Silences(time.Time{}), table.Alarms(), table.Blocks(),
	}))
}

// TestAdministratorReachesNothingOutsideItsAccount also checks that the responses name nothing of another account or of the operators.
// Everything that they own has "rival" in its name.
func TestAdministratorReachesNothingOutsideItsAccount(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t, func(o *node.Options) { o.PushAllow = []string{"127.0.0.0/8"} })
		shop, rival, n := newTeam(c, "shop"), newTeam(c, "rival"), c.Node(1)
		shop.createQueue(t, "orders")
		rival.createQueue(t, "rival-queue")
		_, err := rival.sdk.Queue("rival-queue").Send(t.Context(), "a")
		require.NoError(t, err)
		mustPost(t, rival.admin, adminapi.ChangePolicy, adminapi.PolicyChange{
			Do: "import", Name: "rival-policy", Document: `{"version":"2.0","statement":[{"effect":"allow","action":"*","resource":"*"}]}`,
		})
		mustPost(t, operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Owner: "rival", Queue: "rival-queue", With: "1", Preset: "viewer"})
		hook := nodetest.NewHTTPServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		t.Cleanup(hook.Close)
		until := time.Now().Add(time.Hour)
		for _, owner := range []*adminapi.Client{operator, rival.admin} {
			mustPost(t, owner, adminapi.BlockSubject, adminapi.SubjectBlock{Subject: "rival-person"})
			for _, change := range []adminapi.AlarmChange{
				{Do: adminapi.PutChannel, Channel: adminapi.NewChannel{Name: "rival-channel", Kind: api.ChannelWebhook, Address: hook.URL}},
				{Do: adminapi.PutRule, Rule: api.AlarmRule{Name: "rival-rule", Scopes: []api.Scope{api.ScopeQueue}, Metric: api.MetricActive}},
				{Do: adminapi.Silence, Silence: api.Silence{Match: "rival-x", Until: until}},
			} {
				mustPost(t, owner, adminapi.ChangeAlarms, change)
			}
		}
		require.Eventually(t, func() bool { return len(n.Meta.Table().Alarms()) == 2 }, 4*nodetest.StepTimeout, 100*time.Millisecond)
		operatorKey := mustPost(t, operator, adminapi.ChangeKey, adminapi.KeyChange{Do: "create", Operator: true})
		rule := mustPost(t, rival.admin, adminapi.AddTrustRule, adminapi.NewTrustRule{
			User: "rival-admin", FromUser: "root",
		})
		values := strings.NewReplacer("ACCOUNT", rival.Number, "USER", rival.key.UserNumber, "KEY", rival.key.ID, "OPERATOR", operatorKey.ID,
			"RULE", rule.ID, "OWN", shop.Number, "UNTIL", until.Format(time.RFC3339))

		before := settingsOf(n.Meta.Table())
		for _, route := range adminapi.Routes() {
			requests := foreignRequests[route.Pattern()]
			require.Equal(t, route.Access.OpenToAccounts(), len(requests) > 0, "add %s to foreignRequests", route.Pattern())
			for _, request := range requests {
				request, succeeds := strings.CutPrefix(values.Replace(request), "+")
				status, body := sendRaw(t, shop.admin, route, request)
				assert.Equal(t, succeeds, status == http.StatusOK, "%s %s: %s", route.Path, request, body)
				assert.Less(t, status, 500, "%s %s: %s", route.Path, request, body)
				for _, hidden := range []string{"rival", rival.Number, rival.key.UserNumber, rival.key.ID, operatorKey.ID, nodetest.KeyID} {
					if succeeds || !strings.Contains(request, hidden) { // an error may repeat the request
						assert.NotContains(t, body, hidden, "%s %s", route.Path, request)
					}
				}
			}
		}
		require.Equal(t, before, settingsOf(n.Meta.Table()))

		_, exists := sendRaw(t, shop.admin, adminapi.ListUsers.Route, "account=rival")
		_, missing := sendRaw(t, shop.admin, adminapi.ListUsers.Route, "account=nobody")
		require.Equal(t, missing, exists)
	})
}

func TestAdministratorManagesUsersAndKeys(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		shop, ctx := newTeam(c, "shop"), t.Context()
		shop.createQueue(t, "orders")
		shop.createQueue(t, "payroll")
		key := newUserKey(t, shop.admin, "", "anna", adminapi.Grant{Policy: "producer", Queue: "orders"})
		require.Equal(t, "shop", key.AccountName)
		_, err := c.CMQWithKey(1, key).Queue("orders").Send(ctx, "a")
		require.NoError(t, err)
		_, err = c.CMQWithKey(1, key).Queue("payroll").Send(ctx, "a")
		require.Error(t, err)

		anna := atClientAddress(c, key)
		why := mustPost(t, anna, adminapi.ExplainAccess, adminapi.ExplainRequest{Action: "SendMessage", Resource: "payroll"})
		require.Equal(t, []any{false, "anna", "no statement of any policy allows it"}, []any{why.Allowed, why.User, why.Reason})
		for _, other := range []adminapi.ExplainRequest{{User: "shop-admin"}, {User: "shop-admim"}, {Key: shop.key.ID}} {
			_, err = adminapi.ExplainAccess.Call(ctx, anna, &other)
			require.Equal(t, adminapi.CodeForbidden, adminapi.CodeOf(err))
			require.NotContains(t, err.Error(), "shop-admin")
		}

		_, err = adminapi.ChangeUser.Call(ctx, shop.admin, &adminapi.UserChange{Do: "grant", User: "anna", Grant: adminapi.Grant{Policy: policy.AccountAdmin, Queue: "orders"}})
		require.ErrorContains(t, err, "cannot be limited")
		mustPost(t, shop.admin, adminapi.ChangeUser, adminapi.UserChange{Do: "grant", User: "anna", Grant: adminapi.Grant{Policy: policy.AccountAdmin}})
		mustPost(t, anna, adminapi.ChangeUser, adminapi.UserChange{Do: "revoke", User: "shop-admin", Grant: adminapi.Grant{Policy: policy.AccountAdmin}})
		_, err = adminapi.ListUsers.Call(ctx, shop.admin, nil)
		require.Equal(t, adminapi.CodeForbidden, adminapi.CodeOf(err))

		for err = nil; err == nil; {
			_, err = adminapi.ChangeKey.Call(ctx, anna, &adminapi.KeyChange{Do: "create"})
		}
		require.ErrorContains(t, err, "the account has 200 keys")

		mustPost(t, operator, adminapi.ChangeAccount, adminapi.AccountChange{Do: "limit", Account: "shop", Quotas: adminapi.Quotas{Requests: 1}})
		require.Eventually(t, func() bool {
			_, err := adminapi.ListUsers.Call(ctx, anna, nil)
			return adminapi.CodeOf(err) == adminapi.CodeThrottled
		}, nodetest.StepTimeout, 10*time.Millisecond)
	})
}

func TestAdministratorOfFirstAccountLeavesTheConfiguredKeyAlone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		createKey(c, false) // so that the configured key is not the last one
		admin := atClientAddress(c, newUserKey(t, operator, "", "anna", adminapi.Grant{Policy: policy.AccountAdmin}))
		for _, change := range []adminapi.KeyChange{{Do: "disable", ID: nodetest.KeyID}, {Do: "delete", ID: nodetest.KeyID, Force: true}, {Do: "create"}, {Do: "create", User: "root"}} {
			_, err := adminapi.ChangeKey.Call(t.Context(), admin, &change)
			require.Equal(t, adminapi.CodeForbidden, adminapi.CodeOf(err), "%+v", change)
		}
	})
}

// Release 0.2.0 allowed this name for a policy.
func TestPolicyNamedLikeThePresetAppointsNoAdministrator(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		mustPost(t, operator, adminapi.ChangePolicy, adminapi.PolicyChange{
			Do: "import", Name: policy.AccountAdmin, Document: `{"version":"2.0","statement":[{"effect":"allow","action":"*","resource":"*"}]}`,
		})
		key := newUserKey(t, operator, "", "anna", adminapi.Grant{Policy: policy.AccountAdmin})
		require.False(t, fixture.MustGet(t, atClientAddress(c, key), adminapi.GetCaller, "").Administrator)
	})
}

func TestAdministratorsSignatureIsAcceptedOnce(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, _ := startTeamCluster(t)
		shop := newTeam(c, "shop")
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, shop.admin.URL+adminapi.ListUsers.Path, nil)
		require.NoError(t, err)
		adminapi.Sign(r, nil, shop.key.ID, []byte(shop.key.Secret), time.Now())
		for _, want := range []int{http.StatusOK, http.StatusForbidden} {
			response, err := shop.admin.Transport.RoundTrip(r)
			require.NoError(t, err)
			require.NoError(t, response.Body.Close())
			require.Equal(t, want, response.StatusCode)
		}
	})
}

func TestShareOfAnAdministratorNeedsAcceptance(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, _ := startTeamCluster(t)
		shop, partner, ctx := newTeam(c, "shop"), newTeam(c, "partner"), t.Context()
		shop.createQueue(t, "orders")
		partner.createQueue(t, "orders")
		_, err := shop.sdk.Queue("orders").Send(ctx, "a")
		require.NoError(t, err)
		listed := func(o client.ListOptions) []client.QueueInfo {
			list, err := partner.sdk.ListQueues(ctx, o)
			require.NoError(t, err)
			return list.Queues
		}
		share := adminapi.ShareChange{Do: "share", Queue: "orders", With: partner.Number, Preset: "viewer"}
		offer := mustPost(t, shop.admin, adminapi.ChangeShare, share)
		require.Equal(t, adminapi.Share{Queue: "orders", Owner: shop.Number, OwnerName: "shop", With: partner.Number, Preset: "viewer", Offered: true}, offer)
		require.Len(t, listed(client.ListOptions{IncludeShared: true}), 1)
		_, err = partner.sdk.Queue(api.Sharing{Owner: shop.Number, Name: "orders"}.Offer().As).Attributes(ctx)
		require.ErrorIs(t, err, client.ErrQueueNotExist)

		accept := adminapi.ShareChange{Do: "accept", Queue: "orders", Owner: shop.Number, Preset: "consumer"}
		_, err = adminapi.ChangeShare.Call(ctx, partner.admin, &accept)
		require.ErrorContains(t, err, "already uses the name orders")
		accept.As = "incoming"
		require.Equal(t, "viewer", mustPost(t, partner.admin, adminapi.ChangeShare, accept).Preset, "the owner chooses the preset")
		shares := fixture.MustGet(t, shop.admin, adminapi.ListShares, "").Shares
		require.Equal(t, []adminapi.Share{{Queue: "orders", Owner: shop.Number, OwnerName: "shop", With: partner.Number, WithName: "partner", As: "incoming", Preset: "viewer"}}, shares)
		require.Len(t, listed(client.ListOptions{}), 1, "a plain listing has only the account's own queues")
		require.Equal(t, "shop", listed(client.ListOptions{IncludeShared: true, Search: "incoming"})[0].SharedBy)
		loads, err := partner.sdk.QueueLoads(ctx, client.LoadOptions{})
		require.NoError(t, err)
		require.Equal(t, []any{"incoming", "shop", int64(1)}, []any{loads.Queues[1].Name, loads.Queues[1].SharedBy, loads.Queues[1].Active})
		loads, err = c.CMQWithKey(1, newUserKey(t, partner.admin, "", "anna", adminapi.Grant{Policy: "viewer", Queue: "orders"})).QueueLoads(ctx, client.LoadOptions{})
		require.NoError(t, err)
		require.Len(t, loads.Queues, 1, "a user needs a policy for the shared name")

		share.Preset = "consumer"
		require.False(t, mustPost(t, shop.admin, adminapi.ChangeShare, share).Offered, "an accepted share changes its preset at once")
		mustPost(t, shop.admin, adminapi.ChangeShare, adminapi.ShareChange{Do: "unshare", Share: share.Share})
		_, err = adminapi.ChangeShare.Call(ctx, partner.admin, &accept)
		require.ErrorContains(t, err, "has not offered")
		require.Len(t, listed(client.ListOptions{IncludeShared: true}), 1)
	})
}

// notifications receives webhooks, and returns the rule and the account name of each alert.
func notifications(t *testing.T) (url string, next func(context.Context) string) {
	alerts := make(chan string, 100)
	hook := nodetest.NewHTTPServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct {
			Alerts []struct{ Labels, Annotations map[string]string }
		}
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&body))
		for _, a := range body.Alerts {
			alerts <- a.Labels["alertname"] + " of " + a.Annotations["account_name"]
		}
	}))
	t.Cleanup(hook.Close)
	return hook.URL, func(ctx context.Context) string {
		select {
		case alert := <-alerts:
			return alert
		case <-ctx.Done():
			return "nothing"
		}
	}
}

func TestAlarmsOfAnAccountAreSeparate(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t, func(o *node.Options) { o.PushAllow = []string{"127.0.0.0/8"} })
		shop := newTeam(c, "shop")
		shop.createQueue(t, "orders")
		operatorHook, toOperator := notifications(t)
		shopHook, toShop := notifications(t)
		for by, address := range map[*adminapi.Client]string{operator: operatorHook, shop.admin: shopHook} {
			mustPost(t, by, adminapi.ChangeAlarms, adminapi.AlarmChange{Do: adminapi.PutChannel, Channel: adminapi.NewChannel{Name: "hook", Kind: api.ChannelWebhook, Address: address}})
		}
		silence := mustPost(t, shop.admin, adminapi.ChangeAlarms, adminapi.AlarmChange{Do: adminapi.Silence, Silence: api.Silence{Until: time.Now().Add(time.Hour)}}).Silences[0]
		require.Equal(t, "shop/shop-admin", silence.By)
		mustPost(t, shop.admin, adminapi.ChangeKey, adminapi.KeyChange{Do: "create", User: "shop-admin", Expires: time.Now().Add(24 * time.Hour)})
		require.Equal(t, "key-expiring of shop", toOperator(nodetest.Context(t)), "the account's silence does not apply to the operators")
		active := fixture.MustGet(t, shop.admin, adminapi.ListAlarms, "").Active
		require.Len(t, active, 1, "the account sees its own copy of the built-in alarm")
		require.True(t, active[0].Silenced)
		mustPost(t, shop.admin, adminapi.ChangeAlarms, adminapi.AlarmChange{Do: adminapi.Unsilence, ID: silence.ID})
		require.Equal(t, "key-expiring of shop", toShop(nodetest.Context(t)))

		rule := api.AlarmRule{Name: "idle", Scopes: []api.Scope{api.ScopeQueue}, Metric: api.MetricActive, Below: true, Threshold: 1, Channels: []string{"hook"}}
		mustPost(t, shop.admin, adminapi.ChangeAlarms, adminapi.AlarmChange{Do: adminapi.PutRule, Rule: rule})
		require.Equal(t, "idle of shop", toShop(nodetest.Context(t)))
		require.Equal(t, "nothing", toOperator(nodetest.Context(t)))
		require.Len(t, fixture.MustGet(t, operator, adminapi.ListAlarms, "").Active, 1)
		require.Len(t, fixture.MustGet(t, operator, adminapi.ListAlarms, "owner=shop").Active, 2)
		require.Len(t, fixture.MustGet(t, operator, adminapi.GetState, "").Firing, 1, "the public state names no rule of an account")

		require.NoError(t, shop.sdk.DeleteQueue(t.Context(), "orders"))
		mustPost(t, operator, adminapi.ChangeAccount, adminapi.AccountChange{Do: "delete", Account: "shop"})
		require.Empty(t, c.Node(1).Meta.Table().AlarmOwners())
		require.Equal(t, "shop", fixture.MustGet(t, operator, adminapi.ListAlarmEvents, "").Events[0].Alarm.AccountName)
	})
}

func TestChannelOfAnAccountObeysTheAllowedAddresses(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		shop := newTeam(c, "shop")
		address, _ := notifications(t)
		put := adminapi.AlarmChange{Do: adminapi.PutChannel, Channel: adminapi.NewChannel{Name: "hook", Kind: api.ChannelWebhook, Address: address}}
		_, err := adminapi.ChangeAlarms.Call(t.Context(), shop.admin, &put)
		require.ErrorContains(t, err, "not allowed")
		mustPost(t, operator, adminapi.ChangeAlarms, put)

		// The address is checked again for each connection, because push.allow or the address of a host name may have changed.
		stored := api.AlarmChannel{Name: api.OwnedName(shop.Number, "hook"), Kind: api.ChannelWebhook, Secret: address + "\n"}
		require.NoError(t, c.Node(1).Meta.Change(t.Context(), &meta.PutAlarmChannel{Channel: stored}))
		test := adminapi.AlarmChange{Do: adminapi.TestChannel, Name: "hook"}
		mustPost(t, operator, adminapi.ChangeAlarms, test)
		_, err = adminapi.ChangeAlarms.Call(t.Context(), shop.admin, &test)
		require.ErrorContains(t, err, "did not arrive")
		require.ErrorContains(t, err, "push.allow")
		require.NotContains(t, err.Error(), "127.0.0.1")
	})
}

func TestAdministratorWorksAtBothSites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := fixture.StartPartitionablePair(t)
		nodetest.Await(t, func() bool {
			return min(p.A.Meta.Table().SharedLevel(), p.B.Meta.Table().SharedLevel()) >= api.FloorLevel
		})
		shop, partner := newTeam(p.North, "shop"), newTeam(p.North, "partner")
		shop.createQueue(t, "orders")
		mustPost(t, shop.admin, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Queue: "orders", With: partner.Number, Preset: "viewer"})
		anna := newUserKey(t, shop.admin, "", "anna")
		p.AwaitHealthy(t)

		mustPost(t, atClientAddress(p.South, partner.key), adminapi.ChangeShare, adminapi.ShareChange{Do: "accept", Queue: "orders", Owner: shop.Number})
		mustPost(t, atClientAddress(p.South, shop.key), adminapi.ChangeUser, adminapi.UserChange{Do: "delete", User: "anna"})
		p.AwaitHealthy(t)
		for _, n := range []*nodetest.Node{p.A, p.B} {
			table := n.Meta.Table()
			require.Equal(t, []*api.Sharing{{With: partner.Number, As: "orders", Owner: shop.Number, Name: "orders", Preset: "viewer"}}, table.Shares())
			require.Nil(t, table.User(anna.UserNumber))
			require.Equal(t, "anna", table.UserName(anna.UserNumber))
		}
	})
}
