package access

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/policy"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

const allowAll = `{"version":"2.0","statement":[{"effect":"allow","action":"*","resource":"*"}]}`

// awaitRefusal waits until the audit log has a refusal with this reason.
func awaitRefusal(t *testing.T, c *adminapi.Client, reason string) {
	t.Helper()
	require.Eventually(t, func() bool {
		return slices.ContainsFunc(fixture.MustGet(t, c, adminapi.ListAuditRecords, "only=refusals").Records, func(r adminapi.AuditRecord) bool { return r.Refused == reason })
	}, time.Minute, time.Second, reason)
}

func TestChangesOfAdministratorsAreLimited(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		shop := newTeam(c, "shop")
		change := adminapi.PolicyChange{Do: "import", Account: "shop", Name: "p", Replace: true, Document: strings.Replace(allowAll, ",", ","+strings.Repeat(" ", 5000), 1)}
		var err error
		for i := 0; i < 250 && err == nil; i++ {
			_, err = adminapi.ChangePolicy.Call(t.Context(), shop.admin, &change)
		}
		require.ErrorContains(t, err, "too many changes")
		require.Equal(t, adminapi.CodeThrottled, adminapi.CodeOf(err))
		fixture.MustGet(t, shop.admin, adminapi.ListPolicies, "")
		mustPost(t, operator, adminapi.ChangePolicy, change)
	})
}

func TestAdministratorCannotHideThePreset(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, _ := startTeamCluster(t)
		shop := newTeam(c, "shop")
		for _, name := range []string{policy.AccountAdmin, "Account-Admin"} {
			_, err := adminapi.ChangePolicy.Call(t.Context(), shop.admin, &adminapi.PolicyChange{Do: "import", Name: name, Document: allowAll})
			require.ErrorContains(t, err, "is a preset")
		}
	})
}

func TestRefusalsOfAdministratorsNameTheCauseAndAreAudited(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		shop := newTeam(c, "shop")
		refused := func(k adminapi.Key, query, reason string) {
			t.Helper()
			_, body := sendRaw(t, atClientAddress(c, k), adminapi.ListUsers.Route, query)
			require.Equal(t, reason, strings.TrimSpace(body))
			awaitRefusal(t, operator, reason)
		}
		_, err := adminapi.ChangeKey.Call(t.Context(), shop.admin, &adminapi.KeyChange{Do: "create", Operator: true})
		require.Error(t, err)
		expiring := mustPost(t, operator, adminapi.ChangeKey, adminapi.KeyChange{Do: "create", Account: "shop", User: "shop-admin", Expires: time.Now().Add(time.Second)})
		awaitRefusal(t, shop.admin, err.Error())
		refused(shop.key, "account=1", "this key belongs to account shop and cannot access other accounts")
		refused(expiring, "", "key "+expiring.ID+" has expired")
		mustPost(t, operator, adminapi.ChangeKey, adminapi.KeyChange{Do: "disable", ID: shop.key.ID})
		refused(shop.key, "", "key "+shop.key.ID+" is disabled")
		mustPost(t, operator, adminapi.ChangeUser, adminapi.UserChange{Do: "disable", Account: "shop", User: "shop-admin"})
		refused(shop.key, "", "user shop-admin is disabled")
		mustPost(t, operator, adminapi.ChangeAccount, adminapi.AccountChange{Do: "disable", Account: "shop"})
		refused(shop.key, "", "account "+shop.Number+" (shop) is disabled")

		_, body := sendRaw(t, atClientAddress(c, adminapi.Key{ID: shop.key.ID, Secret: "wrong"}), adminapi.ListUsers.Route, "")
		require.NotContains(t, body, "disabled", "only the holder of the secret learns the cause")
	})
}

func TestBothAccountsAuditAShareWithoutTheOthersKeys(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, _ := startTeamCluster(t)
		shop, partner := newTeam(c, "shop"), newTeam(c, "partner")
		shop.createQueue(t, "orders")
		share := adminapi.Share{Queue: "orders", Owner: shop.Number, With: partner.Number, Preset: "viewer"}
		mustPost(t, shop.admin, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
		mustPost(t, partner.admin, adminapi.ChangeShare, adminapi.ShareChange{Do: "accept", Queue: "orders", Owner: shop.Number, As: "incoming"})
		share.Preset = "consumer"
		mustPost(t, shop.admin, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
		mustPost(t, shop.admin, adminapi.ChangeShare, adminapi.ShareChange{Do: "unshare", Share: share})
		for reader, other := range map[*team]*team{shop: partner, partner: shop} {
			records := fixture.MustGet(t, reader.admin, adminapi.ListAuditRecords, "search=share").Records
			var actions []string
			for _, r := range slices.Backward(records) {
				actions = append(actions, r.Action)
				require.Contains(t, r.On, "queue "+shop.Number+"/orders with "+partner.Number)
				if r.Account == other.Number {
					require.Equal(t, api.Actor{Account: other.Number}, r.Actor)
				}
			}
			require.Equal(t, []string{"OfferShare", "EndShareOffer", "Share", "Share", "Unshare"}, actions)
		}
	})
}

func TestAdministratorSeesNoKeyOfAnOperatorAndNoNameOfAGuestsAccount(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, local := startTeamCluster(t)
		shop, rival := newTeam(c, "shop"), newTeam(c, "rival")
		operator := atAdminAddress(c, mustPost(t, local, adminapi.ChangeKey, adminapi.KeyChange{Do: "create", Operator: true}))
		shop.createQueue(t, "orders")
		rule := api.AlarmRule{Name: "idle", Scopes: []api.Scope{api.ScopeQueue}, Metric: api.MetricActive, Below: true, Threshold: 1}
		mustPost(t, shop.admin, adminapi.ChangeAlarms, adminapi.AlarmChange{Do: adminapi.PutRule, Rule: rule})
		table := c.Node(1).Meta.Table
		require.Eventually(t, func() bool { return len(table().Alarms()) == 1 }, 4*nodetest.StepTimeout, 100*time.Millisecond)
		mustPost(t, operator, adminapi.ChangeAlarms, adminapi.AlarmChange{Do: adminapi.Acknowledge, Owner: "shop", ID: table().Alarms()[0].ID})
		mustPost(t, operator, adminapi.ChangeAlarms, adminapi.AlarmChange{Do: adminapi.Silence, Owner: "shop", Silence: api.Silence{Until: time.Now().Add(time.Hour)}})
		alarms, events := fixture.MustGet(t, shop.admin, adminapi.ListAlarms, ""), fixture.MustGet(t, shop.admin, adminapi.ListAlarmEvents, "").Events
		require.Equal(t, slices.Repeat([]string{api.Operators}, 3), []string{alarms.Active[0].AcknowledgedBy, alarms.Silences[0].By, events[0].Alarm.AcknowledgedBy})

		mustPost(t, shop.admin, adminapi.ChangeUser, adminapi.UserChange{Do: "create", User: "gus", Guest: rival.Number})
		mustPost(t, operator, adminapi.ChangeAccount, adminapi.AccountChange{Do: "disable", Account: "rival"})
		question := adminapi.ExplainRequest{Account: "shop", User: "gus", Action: "SendMessage", Resource: "orders"}
		require.Equal(t, "user gus is a guest from an account that is disabled", mustPost(t, shop.admin, adminapi.ExplainAccess, question).Reason)
		require.Contains(t, mustPost(t, operator, adminapi.ExplainAccess, question).Reason, "(rival) is disabled")
	})
}
