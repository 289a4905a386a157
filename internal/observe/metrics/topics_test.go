package metrics

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestDestinationLabelHasNoSecretsOrPersonalData(t *testing.T) {
	for _, c := range []struct {
		protocol       api.Protocol
		endpoint, want string
	}{
		{api.ProtocolMail, "ann@example.org", string(api.ProtocolMail)},
		{api.ProtocolSMS, "+15555550100", "sms"},
		{api.ProtocolQueue, "billing", "queue billing"},
		{api.ProtocolHTTP, "https://user:secret@example.org/secret?key=secret", "https://example.org"},
	} {
		s := new(api.Subscription)
		s.Protocol, s.Endpoint, s.Format = c.protocol, c.endpoint, api.FormatSNSRaw
		require.Equal(t, c.want, destinationLabel(s))
	}
}
