package access

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestDeduplicationIDsOfASharedTopicBelongToTheirAccounts(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		ctx, shop, partner, bank := t.Context(), newTeam(c, "shop"), newTeam(c, "partner"), newTeam(c, "bank")
		for name, fifo := range map[string]bool{"standard": false, "ordered": true} {
			_, err := shop.sdk.CreateTopic(ctx, name, client.TopicSettings{Rewind: new(time.Hour), FIFO: &fifo})
			require.NoError(t, err)
			for _, with := range []string{partner.Number, bank.Number} {
				share := adminapi.Share{Topic: name, Owner: shop.Number, With: with, Preset: "producer"}
				mustPost(t, operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
			}
			ids, o := make(map[string]bool), client.PublishOptions{GroupID: "g", DedupID: "order-17"}
			for _, sdk := range []*client.Client{partner.sdk, shop.sdk, bank.sdk} {
				first, err := sdk.Topic(name).Publish(ctx, "paid", o)
				require.NoError(t, err)
				again, err := sdk.Topic(name).Publish(ctx, "paid", o)
				require.NoError(t, err)
				require.Equal(t, first, again)
				ids[first] = true
			}
			require.Len(t, ids, 3, name)
			history, err := shop.sdk.Topic(name).Peek(ctx, client.TopicHistory, client.PeekOptions{})
			require.NoError(t, err)
			require.Len(t, history.Messages, 3)
			require.Equal(t, "order-17", history.Messages[0].DedupID)
		}
	})
}

// publishersWithID publish to the topic events with one deduplication id, and return the message's id.
var publishersWithID = map[string]func(c *nodetest.Cluster, owner string, key adminapi.Key) string{
	"sdk": func(c *nodetest.Cluster, _ string, key adminapi.Key) string {
		o := client.PublishOptions{DedupID: "sdk"}
		id, err := c.CMQWithKey(1, key).Topic("events").Publish(c.T.Context(), "paid", o)
		require.NoError(c.T, err)
		return id
	},
	"sns": func(c *nodetest.Cluster, owner string, key adminapi.Key) string {
		form := "Action=Publish&Message=paid&MessageDeduplicationId=sns&TopicArn=arn:aws:sns:us-east-1:"
		answer := postAWS(c, key, "sns", form+owner+":events")
		require.Empty(c.T, answer.Error, answer.Body)
		return regexp.MustCompile(`<MessageId>[^<]+`).FindString(answer.Body)
	},
	"post": func(c *nodetest.Cluster, _ string, key adminapi.Key) string {
		url := "http://" + c.Machine(1).Addr.HTTP + "/topics/events/messages"
		request, err := http.NewRequestWithContext(c.T.Context(), http.MethodPost, url, strings.NewReader("paid"))
		require.NoError(c.T, err)
		request.SetBasicAuth(key.ID, key.Secret)
		request.Header.Set("Idempotency-Key", "post")
		response, err := nodetest.HTTPClient().Do(request)
		require.NoError(c.T, err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(c.T, err)
		require.Equal(c.T, http.StatusOK, response.StatusCode, string(text))
		return regexp.MustCompile(`"msgId":"[^"]+`).FindString(string(text))
	},
}

func TestGuestsAndRolesUseTheDeduplicationIDsOfTheirOwnAccounts(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		shop := newTeam(c, "shop")
		settings := client.TopicSettings{Rewind: new(time.Hour), DedupWindow: new(time.Hour)}
		_, err := shop.sdk.CreateTopic(t.Context(), "events", settings)
		require.NoError(t, err)
		newUser := func(name, guestOf, preset string) adminapi.Key {
			change := adminapi.UserChange{Do: "create", Account: "shop", User: name, Guest: guestOf}
			mustPost(t, operator, adminapi.ChangeUser, change)
			change.Do, change.Guest, change.Grant = "grant", "", adminapi.Grant{Policy: preset}
			mustPost(t, operator, adminapi.ChangeUser, change)
			key := adminapi.KeyChange{Do: "create", Account: "shop", User: name}
			return mustPost(t, operator, adminapi.ChangeKey, key)
		}
		newUser("relay", "", "producer")
		assume := func(account string, key adminapi.Key) adminapi.Key {
			add := adminapi.NewTrustRule{User: "relay", TrustConditions: adminapi.TrustConditions{FromAccount: account}}
			rule := mustPost(t, shop.admin, adminapi.AddTrustRule, add)
			return postAWS(c, key, "sts", "Action=AssumeRole&RoleSessionName=test&RoleArn="+rule.RoleARN).key()
		}
		keys := map[string][]adminapi.Key{}
		for _, x := range []*team{shop, newTeam(c, "partner"), newTeam(c, "bank")} {
			home := x.Number
			if x == shop {
				home = ""
			}
			hook, app := newUser("hook-"+x.Name, home, "sender"), newUser("app-"+x.Name, home, "producer")
			keys[x.Number] = []adminapi.Key{hook, app, assume(x.Number, x.key)}
		}

		for name, publish := range publishersWithID {
			accountOf := make(map[string]string) // by message id
			for account, all := range keys {
				if name == "post" {
					all = all[:1]
				} else {
					all = all[1:]
				}
				first := publish(c, shop.Number, all[0])
				require.NotContains(t, accountOf, first, name)
				accountOf[first] = account
				for _, key := range all {
					require.Equal(t, first, publish(c, shop.Number, key), name)
				}
			}
		}
	})
}
