package notification

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestUnwrapRestoresThePublishedMessage(t *testing.T) {
	const id = api.MsgID(77)
	published := api.MessageAttributes{Subject: "s", GroupID: "g", Typed: []api.TypedAttribute{
		{Name: "a", Type: "Binary", Value: []byte{0, 1}}, {Name: "b", Type: "Number", Value: []byte("12")},
	}}
	kept := (&api.MessageAttributes{MessageKeys: published.MessageKeys}).Pack()
	for _, text := range []string{"abcd", "\xff"} {
		e := envelope{Type: Notification, MessageID: id.TopicUUID(0)}
		e.setMessage([]byte(text), &published)
		body, headers := Unwrap(id, e.encode(), kept)
		require.Equal(t, text, string(body))
		require.Equal(t, published, headers.Unpack())

		body, _ = Unwrap(id+1, e.encode(), kept)
		require.Equal(t, e.encode(), body, "a publisher may publish the envelope of another message")
	}
}
