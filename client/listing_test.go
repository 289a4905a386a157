package client_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestListingRemovesRepeatsButKeepsCopies(t *testing.T) {
	const group = "0-4611686018427387904-"
	srv := service(t, func(form url.Values) string {
		if form.Get("position") == "" {
			return `{"code":0,"nextPosition":"0-9-1","msgInfoList":[{"msgId":"1","position":"0-0-0"},` +
				`{"msgId":"1","position":"0-0-1"},{"msgId":"2","position":"0-9-0","mayMove":true}]}`
		}
		return `{"code":0,"msgInfoList":[{"msgId":"1","position":"` + group + `0"},{"msgId":"2","position":"` + group + `1"}]}`
	})
	var options client.PeekOptions
	var ids []string
	listing := client.NewListing(&options)
	for more := true; more; {
		page, err := newClient(t, srv.URL).Queue("orders").Peek(t.Context(), options)
		require.NoError(t, err)
		more = listing.Advance(page)
		for _, m := range page.Messages {
			ids = append(ids, m.ID)
		}
	}
	require.Equal(t, []string{"1", "1", "2", "1"}, ids)
	require.False(t, listing.MayOmit())
}
