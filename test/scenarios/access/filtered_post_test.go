package access

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/nodetest"
)

var postDetails = regexp.MustCompile(`\d{10,}|,"message":".*"|\n`)

// startFilteringTopic creates the topic "issues", whose subscription wants the header "Action: opened". post sends a
// message without it through every node, and returns the status and the body, without ids and texts.
func startFilteringTopic(t *testing.T, c *nodetest.Cluster) (post func(query string) string) {
	sdk, key := c.CMQ(1), newUserKey(t, c.Node(1).AdminClient(), "", "hook", senderGrant)
	_, err := sdk.CreateTopic(t.Context(), "issues", client.TopicSettings{})
	require.NoError(t, err)
	_, err = sdk.Topic("issues").Subscribe(t.Context(), "new", client.Subscription{
		Protocol: client.ToQueue, Endpoint: "triage", FilterHeaders: []string{"Action=opened"},
	})
	require.NoError(t, err)
	return func(query string) (outcome string) {
		for i, m := range c.Machines() {
			require.NoError(t, c.Node(m.Addr.ID).Meta.Sync(t.Context()))
			url := "http://" + key.ID + ":" + key.Secret + "@" + m.Addr.HTTP + "/topics/issues/messages" + query
			response, err := nodetest.HTTPClient().Post(url, "text/plain", strings.NewReader("closed"))
			require.NoError(t, err)
			body, err := io.ReadAll(response.Body)
			require.NoError(t, err)
			require.NoError(t, response.Body.Close())
			got := fmt.Sprint(response.StatusCode, " ", postDetails.ReplaceAllString(string(body), ""))
			require.True(t, i == 0 || got == outcome, "%s, but node 1 has answered %s", got, outcome)
			outcome = got
		}
		return outcome
	}
}

const refusedPost = `422 {"reason":"no_match"}`

func TestFilteredPostSucceedsWithoutAnID(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, nodetest.AllowLoopback)
		c.AwaitNewestLevel()
		ctx, topic, post := t.Context(), c.CMQ(1).Topic("issues"), startFilteringTopic(t, c)
		require.Equal(t, `200 {"filtered":true}`, post(""))
		nodetest.Await(t, func() bool {
			at, err := topic.Subscription(ctx, "new")
			return err == nil && at.Filtered == 3
		})
		require.Equal(t, refusedPost, post("?unmatched=refuse"))
		require.Equal(t, `200 {"msgId":"","filtered":true}`, post("?unmatched=accept"))

		endpoint := nodetest.NewHTTPServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		_, err := topic.Subscribe(ctx, "pending", client.Subscription{
			Protocol: client.ToHTTP, Endpoint: endpoint.URL, NotifyContentFormat: client.FormatSNS,
		})
		require.NoError(t, err)
		require.Equal(t, refusedPost, post(""), "the sender must repeat what the new subscription wants")
		require.NoError(t, topic.Unsubscribe(ctx, "pending"))

		require.NoError(t, topic.SetAttributes(ctx, client.TopicSettings{Rewind: new(time.Hour)}))
		require.Equal(t, `200 {"msgId":""}`, post(""), "the rewind window has stored it")
	})
}

func TestFilteredPostIsRefusedBeforeTheUpgradeIsFinalized(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		below := func(o *node.Options) { o.TestServer.InitialLevel = api.ClusterLevel(api.FeatureFilteredPosts - 1) }
		post := startFilteringTopic(t, nodetest.Start(t, 3, nodetest.AllowLoopback, below))
		require.Equal(t, refusedPost, post(""))
		require.Equal(t, refusedPost, post("?unmatched=refuse"))
		require.Equal(t, `200 {"msgId":""}`, post("?unmatched=accept"))
	})
}
