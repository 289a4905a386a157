//go:build integration

package upgrade

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// upgradeUnderDefaultSenders runs this SDK without options against the last release, a mixed cluster and the new level.
func upgradeUnderDefaultSenders(t *testing.T) {
	released, this := binaries(t)
	c := cluster.Start(t, cluster.Options{Binary: released, Config: settings})
	senders := c.StartDefaultSenders()
	c.CreateQueue(t.Context(), "first")
	c.CreateTopic(t.Context(), "first")
	toQueue := client.Subscription{Protocol: client.ToQueue, Endpoint: "first"}
	require.NoError(t, cluster.Subscribe(t.Context(), c.SDK(false).Topic("first"), "all", toQueue))
	// publish loses the response to the first publish of a new client.
	publish := func(body string) error {
		sdk := c.SDK(false, client.WithHTTPClient(&http.Client{Transport: new(losingFirstPublish)}))
		_, err := sdk.Topic("first").Publish(t.Context(), body, client.PublishOptions{})
		return err
	}

	require.NoError(t, publish("released"))
	for _, n := range c.Nodes {
		senders.AwaitCalls(5)
		stop(t, c, n)
		start(c, n, this)
	}
	require.Equal(t, client.Unknown, client.OutcomeOf(publish("not finalized")))
	finalize(t, c)
	require.NoError(t, publish("finalized"))
	senders.AwaitCalls(5)
	for _, err := range senders.Finish() {
		require.True(t, client.Temporary(err), "only a restart may fail a call: %v", err)
	}
	c.RequireBodies("first", "released", "finalized")
}

// losingFirstPublish is the transport of a client that makes one call at a time.
type losingFirstPublish struct{ lost bool }

func (l *losingFirstPublish) RoundTrip(r *http.Request) (*http.Response, error) {
	form, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Body = io.NopCloser(bytes.NewReader(form))
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil || !bytes.Contains(form, []byte("Action=PublishMessage")) || l.lost {
		return response, err
	}
	l.lost = true
	response.Body.Close()
	return nil, io.ErrUnexpectedEOF
}
