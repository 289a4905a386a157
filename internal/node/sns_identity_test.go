package node

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// callSNS sends a signed request that must succeed to the node with index i.
func (c snsTopic) callSNS(i int, form url.Values) string {
	body := form.Encode()
	request, err := http.NewRequest(http.MethodPost, "http://"+c.opts[i].HTTP.Addr().String()+"/", strings.NewReader(body))
	require.NoError(c.t, err)
	request.Host = cmp.Or(c.opts[i].Nodes[i].HTTP, request.Host)
	auth.SignSigV4(request, []byte(body), testKey.ID, testKey.Secret, auth.Scope{Region: "us-east-1", Service: "sns"}, time.Now())
	return fetchOK(c.t, request)
}

func openLink(t *testing.T, link string) string {
	request, err := http.NewRequest(http.MethodGet, link, nil)
	require.NoError(t, err)
	return fetchOK(t, request)
}

// The nodes have different numbers for the account, as one node has before and after a change of sqs.account_numbers.
func TestARNsSurviveAChangeOfTheAccountNumber(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		numbers := []string{"000000000001", "111111111111", "222222222222"}
		c := startSNSTopic(t, api.TopicSettings{}, allowLoopback, func(o *Options) {
			if o.ID > 1 {
				o.AccountNumbers = map[string]string{"1": numbers[o.ID-1]}
			}
		})
		for before, number := range numbers {
			after, topic := (before+1)%3, "arn:aws:sns:us-east-1:"+number+":news"
			atOtherNode := strings.NewReplacer(c.opts[before].HTTP.Addr().String(), c.opts[after].HTTP.Addr().String())
			endpoint, requests := snsEndpoint(t, func(string) int { return http.StatusOK })
			next := func() (envelope map[string]string) {
				require.NoError(t, json.Unmarshal(nextRequest(t, requests).body, &envelope))
				return envelope
			}
			c.callSNS(before, url.Values{"Action": {"Subscribe"}, "TopicArn": {topic}, "Protocol": {"http"}, "Endpoint": {endpoint}})
			confirmed := openLink(t, atOtherNode.Replace(next()["SubscribeURL"]))
			_, arn, _ := strings.Cut(confirmed, "<SubscriptionArn>")
			arn, _, _ = strings.Cut(arn, "<")
			require.Contains(t, c.callSNS(after, url.Values{"Action": {"GetSubscriptionAttributes"}, "SubscriptionArn": {arn}}), endpoint)

			c.callSNS(after, url.Values{"Action": {"Publish"}, "TopicArn": {topic}, "Message": {"m"}})
			openLink(t, atOtherNode.Replace(next()["UnsubscribeURL"]))
			undo := next()
			require.Equal(t, "UnsubscribeConfirmation", undo["Type"])
			openLink(t, undo["SubscribeURL"])
			c.callSNS(after, url.Values{"Action": {"Unsubscribe"}, "SubscriptionArn": {arn}})
			require.NoError(t, c.nodes[0].meta.Sync(timeout(t)))
			require.Zero(t, c.nodes[0].meta.Table().SubscriptionCount())
		}
	})
}

func TestSNSLinksLeaveARemovedNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startSNSTopic(t, api.TopicSettings{}, func(o *Options) {
			o.Nodes = slices.Clone(o.Nodes)
			for i := range o.Nodes {
				o.Nodes[i].HTTP = fmt.Sprintf("node%d.example:7670", i+1)
			}
		})
		first := c.nodes[0]
		c.createQueue("inbox", api.QueueSettings{})
		c.callSNS(2, url.Values{"Action": {"Subscribe"}, "TopicArn": {newsARN}, "Protocol": {"sqs"}, "Endpoint": {"arn:aws:sqs:us-east-1:000000000001:inbox"}})
		c.subscribeQueue("behind-a-proxy", api.FormatSNS)

		_, err := adminapi.ChangeNode.Call(timeout(t), first.adminClient(), &adminapi.NodeChange{Do: "drain", Node: 3, Force: true})
		require.NoError(t, err)
		var nodes adminapi.Nodes
		require.Eventually(t, func() bool {
			nodes, err = adminapi.ChangeNode.Call(timeout(t), first.adminClient(), &adminapi.NodeChange{Do: "remove", Node: 3})
			return err == nil
		}, 5*time.Minute, time.Second)
		c.stop(2)
		require.Equal(t, []string{"the links in some SNS messages begin with http://cmq.example; if that leads only to node 3, set sqs.public_url on all nodes"},
			nodes.Warnings)

		c.callSNS(1, url.Values{"Action": {"Publish"}, "TopicArn": {newsARN}, "Message": {"m"}})
		var envelope map[string]string
		require.NoError(t, json.Unmarshal(c.next("inbox").Body, &envelope))
		require.Contains(t, envelope["SigningCertURL"], "http://node1.example:7670/")
		require.Contains(t, envelope["UnsubscribeURL"], "http://node1.example:7670/")
		require.Contains(t, envelopeOf(t, c.next("behind-a-proxy").Body).UnsubscribeURL, "http://cmq.example/")
	})
}
