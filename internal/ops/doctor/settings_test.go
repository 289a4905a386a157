package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestOptionalClientCertificatesAreAWarning(t *testing.T) {
	require.Empty(t, Judge(Health{}, Health{}, &adminapi.State{Node: 1}))
	findings := Judge(Health{}, Health{}, &adminapi.State{Node: 1, ClientCertificateOptional: true})
	require.Len(t, findings, 1)
	require.Equal(t, "tls.client_ca_file is set, but tls.required is false", findings[0].What)
}

func TestOptionalTLSAndAWeakKeyAreNotices(t *testing.T) {
	notices := func(s adminapi.State) []Finding { return unprotected([]*nodeStatus{{state: s}}) }
	require.Empty(t, notices(adminapi.State{Node: 1}))
	require.Empty(t, notices(adminapi.State{Node: 1, TLSOptional: true, ClientCertificateOptional: true}))
	require.Contains(t, notices(adminapi.State{Node: 1, TLSOptional: true})[0].What, "tls.required is false")
	require.Contains(t, notices(adminapi.State{Node: 1, WeakKey: true})[0].What, "the first access key")
}
