package access

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/policy"
	"github.com/opencmq/cmq/test/support/nodetest"
)

var senderGrant = adminapi.Grant{Policy: policy.Sender}

// plainPost returns the status with the reason of an error, and the id of the message.
func plainPost(t *testing.T, url string, key adminapi.Key) (outcome, id string) {
	t.Helper()
	request, err := http.NewRequest(http.MethodPost, url, strings.NewReader("order"))
	require.NoError(t, err)
	request.SetBasicAuth(key.ID, key.Secret)
	response, err := nodetest.HTTPClient().Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	var body struct{ Reason, MsgID string }
	require.NoError(t, json.NewDecoder(response.Body).Decode(&body))
	return strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", body.Reason)), body.MsgID
}

func postURL(t *testing.T, q *client.Queue) string {
	url, err := q.PostURL(t.Context())
	require.NoError(t, err)
	return url
}

func TestPlainPostNeedsAUserThatCanOnlySend(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		shop, partner := newTeam(c, "shop"), newTeam(c, "partner")
		shop.createQueue(t, "orders")
		url := postURL(t, shop.sdk.Queue("orders"))
		importPolicy := func(name, statement string) adminapi.Grant {
			document := `{"version": "2.0", "statement": [{"action": "*", "resource": "*", ` + statement + `}]}`
			mustPost(t, shop.admin, adminapi.ChangePolicy, adminapi.PolicyChange{Do: "import", Name: name, Document: document})
			return adminapi.Grant{Policy: name}
		}
		onlyFrom := func(name, network string) adminapi.Grant {
			return importPolicy(name, `"effect": "deny", "condition": {"ip_not_equal": {"qcs:ip": "`+network+`"}}`)
		}
		for i, row := range []struct {
			grants []adminapi.Grant
			want   string
		}{
			{[]adminapi.Grant{senderGrant}, "200"},
			{[]adminapi.Grant{{Policy: policy.Sender, Topic: "news"}, {Policy: policy.Sender, Queue: "ord*"}}, "200"},
			{[]adminapi.Grant{{Policy: policy.Sender, Queue: "other"}}, "403 permission"},
			{[]adminapi.Grant{senderGrant, onlyFrom("here", "127.0.0.0/8")}, "200"},
			{[]adminapi.Grant{senderGrant, onlyFrom("elsewhere", "192.0.2.0/24")}, "403 permission"},
			{nil, "403 not_sender"},
			{[]adminapi.Grant{{Policy: "producer"}}, "403 not_sender"},
			{[]adminapi.Grant{senderGrant, {Policy: "viewer"}}, "403 not_sender"},
			{[]adminapi.Grant{senderGrant, importPolicy("all", `"effect": "allow"`)}, "403 not_sender"},
		} {
			got, _ := plainPost(t, url, newUserKey(t, shop.admin, "", fmt.Sprint("user", i), row.grants...))
			assert.Equal(t, row.want, got, "%v", row.grants)
		}
		got, _ := plainPost(t, url, mustPost(t, operator, adminapi.ChangeKey, adminapi.KeyChange{Do: "create", Operator: true}))
		assert.Equal(t, "403 not_sender", got)

		// A further grant is reported, and a disabled key stops working.
		key := newUserKey(t, shop.admin, "", "hook", senderGrant)
		viewer := adminapi.UserChange{Do: "grant", User: "hook", Grant: adminapi.Grant{Policy: "viewer"}}
		require.True(t, mustPost(t, shop.admin, adminapi.ChangeUser, viewer).ExceedsSender)
		viewer.Do = "revoke"
		require.False(t, mustPost(t, shop.admin, adminapi.ChangeUser, viewer).ExceedsSender)
		mustPost(t, shop.admin, adminapi.ChangeKey, adminapi.KeyChange{Do: "disable", ID: key.ID})
		got, _ = plainPost(t, url, key)
		assert.Equal(t, "401 key_disabled", got)

		// An account's own policy hides the preset.
		importPolicy(policy.Sender, `"effect": "allow"`)
		got, _ = plainPost(t, url, newUserKey(t, shop.admin, "", "old", senderGrant))
		assert.Equal(t, "403 not_sender", got)

		// Another account sends under its own name for a shared queue.
		share := adminapi.Share{Owner: shop.Number, Queue: "orders", With: partner.Number, As: "theirs", Preset: "producer"}
		mustPost(t, operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
		url = postURL(t, partner.sdk.Queue("theirs"))
		require.True(t, strings.HasSuffix(url, "/queues/theirs/messages"), url)
		got, _ = plainPost(t, url, newUserKey(t, partner.admin, "", "hook", senderGrant))
		assert.Equal(t, "200", got)
	})
}

func TestPlainPostWorksAtBothSitesAndWithARole(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startCompany(t)
		key := newUserKey(t, c.shop.admin, "", "hook", senderGrant)
		rule := adminapi.NewTrustRule{User: "hook", TrustConditions: inGroups("emea/staff")}
		temporary := c.anna(mustPost(t, c.shop.admin, adminapi.AddTrustRule, rule))
		require.Zero(t, c.chain(key), "a sender must not use a rule that trusts its whole account")
		require.NotZero(t, c.chain(c.key))

		queue := c.shop.sdk.Queue("orders")
		active, standby := postURL(t, queue), "http://"+c.sites.South.Machine(1).Addr.HTTP+"/queues/orders/messages"
		nodetest.Await(t, func() bool { return c.sites.B.Meta.Table().Key(api.StoredKeyID(temporary.ID)) != nil })
		for _, url := range []string{active, standby} {
			for _, k := range []adminapi.Key{key, temporary} {
				got, id := plainPost(t, url, k)
				require.Equal(t, "200", got)
				m, err := queue.Receive(t.Context(), time.Second)
				require.NoError(t, err)
				require.Equal(t, id, m.ID)
				trace, err := c.shop.sdk.Trace(t.Context(), id)
				require.NoError(t, err)
				require.Equal(t, k.ID, trace.Events[0].By.Key)
			}
		}
		c.sites.Partition(t)
		got, _ := plainPost(t, standby, key)
		require.Regexp(t, "^503 ", got)
	})
}

func TestAcceptedPostWithoutATagCountsAsFiltered(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, nodetest.AllowLoopback)
		c.AwaitNewestLevel()
		sdk, key := c.CMQ(1), newUserKey(t, c.Node(1).AdminClient(), "", "hook", senderGrant)
		_, err := sdk.CreateTopic(t.Context(), "issues", client.TopicSettings{})
		require.NoError(t, err)
		_, err = sdk.CreateQueue(t.Context(), "triage", client.Settings{})
		require.NoError(t, err)
		_, err = sdk.Topic("issues").Subscribe(t.Context(), "new", client.Subscription{
			Protocol: client.ToQueue, Endpoint: "triage", FilterTags: []string{"opened"},
		})
		require.NoError(t, err)
		url := "http://" + key.ID + ":" + key.Secret + "@" + c.Machine(1).Addr.HTTP + "/topics/issues/messages"
		refusal := func() string {
			response, err := nodetest.HTTPClient().Post(url, "text/plain", strings.NewReader("closed"))
			require.NoError(t, err)
			defer response.Body.Close()
			require.Equal(t, http.StatusUnprocessableEntity, response.StatusCode)
			var body struct{ Message string }
			require.NoError(t, json.NewDecoder(response.Body).Decode(&body))
			return body.Message
		}
		require.Contains(t, refusal(), "add tag=TAG")

		got, _ := plainPost(t, url+"?unmatched=accept", key)
		require.Equal(t, "200", got)
		nodetest.Await(t, func() bool {
			at, err := sdk.Topic("issues").Subscription(t.Context(), "new")
			return err == nil && at.Filtered == 1
		})

		endpoint := nodetest.NewHTTPServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		_, err = sdk.Topic("issues").Subscribe(t.Context(), "pending", client.Subscription{
			Protocol: client.ToHTTP, Endpoint: endpoint.URL, NotifyContentFormat: client.FormatSNS,
		})
		require.NoError(t, err)
		require.NoError(t, sdk.Topic("issues").Unsubscribe(t.Context(), "new"))
		got, _ = plainPost(t, url+"?unmatched=accept", key)
		require.Equal(t, "422 no_match", got, "the only subscription is not confirmed")
	})
}
