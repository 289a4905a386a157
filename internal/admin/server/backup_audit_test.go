package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestConnectionsOfOneBackupShareAnAuditRecord(t *testing.T) {
	from := func(address string) api.AuditCount {
		return withoutPort(api.AuditCount{Address: address})
	}
	require.Equal(t, from("127.0.0.1:40001"), from("127.0.0.1:40002"))
	require.Equal(t, from("[::1]:40001"), from("[::1]:40002"))
	require.NotEqual(t, from("127.0.0.1:40001"), from("127.0.0.2:40001"))
}
