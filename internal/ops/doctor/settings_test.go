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
	require.Equal(t, "tls.client_ca_file is set, but tls.required is not", findings[0].What)
}
