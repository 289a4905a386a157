package messagecmd

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/app"
)

func TestTraceNamesAccountsIfThereAreSeveral(t *testing.T) {
	show := func(callers ...client.Caller) string {
		var out bytes.Buffer
		trace := &client.Trace{Complete: true}
		for _, by := range callers {
			trace.Events = append(trace.Events, client.TraceEvent{Event: "sent", By: by})
		}
		require.NoError(t, showTrace(&app.App{Stdout: &out}, "1", trace))
		return out.String()
	}
	shop := client.Caller{Account: "20", AccountName: "shop", Key: "AKIDa"}
	require.NotContains(t, show(shop, client.Caller{Node: 1}), "shop")
	require.Regexp(t, `(?s)AKIDa of account shop\n.*AKIDb of account 30\n.* account billing\n`,
		show(shop, client.Caller{Account: "30", Key: "AKIDb"}, client.Caller{Account: "40", AccountName: "billing"}))
}

func TestTraceSaysThatTheOtherSiteDidNotAnswer(t *testing.T) {
	var out bytes.Buffer
	trace := &client.Trace{
		OtherSiteMissing: true,
		Events:           []client.TraceEvent{{Event: "sent", OtherSite: true}},
		States:           []client.TraceState{{State: "ready"}},
	}
	require.NoError(t, showTrace(&app.App{Stdout: &out, Stderr: &out}, "1", trace))
	require.Regexp(t, `sent .*at the other site\nlast known .*ready.*\n.*the other site did not answer`, out.String())
}
