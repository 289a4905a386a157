package agent

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
)

func TestAFetchedMessageKeepsItsAttributes(t *testing.T) {
	const typed = `[{"name":"n","type":"Number","value":"1"}]`
	m, err := message(&client.PublishedMessage{
		ID: "1", Handle: "2", Headers: `{"n":"1"}`, Attributes: typed, System: client.SystemAttributes{Subject: "s"},
		GroupID: "g", DedupID: "d", Priority: client.PriorityLow,
	})
	require.NoError(t, err)
	want := api.MessageFields{Headers: `{"n":"1"}`, Attributes: typed, System: `{"Subject":"s"}`, GroupID: "g", DedupID: "d", Priority: "low"}
	require.Equal(t, want, m.Fields(0))
}
