package doctor

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestCAIsReportedInItsLast90Days(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Unix(1e9, 0)
	for _, row := range []struct {
		age, left time.Duration
		findings  int
	}{{3000 * day, 91 * day, 0}, {3000 * day, 89 * day, 2}, {10 * day, 20 * day, 0}, {25 * day, 5 * day, 2}} {
		ca := &adminapi.IssuingCA{Subject: "CN=ours", Begins: now.Add(-row.age), Expires: now.Add(row.left)}
		s := &adminapi.State{Node: 1, Now: now, ClientCertificateCA: ca, Peers: &adminapi.Peers{CA: ca}}
		findings := Judge(Health{}, Health{}, s)
		require.Len(t, findings, row.findings, row)
		for _, f := range findings {
			require.Contains(t, f.Do, "Create a new CA")
		}
	}
}

func TestExpiredCAIsNamedWithoutAnAnswerOfTheNode(t *testing.T) {
	end := time.Unix(1e9, 0)
	err := x509.CertificateInvalidError{Cert: &x509.Certificate{IsCA: true, NotAfter: end}, Reason: x509.Expired}
	report, ok := judgeHandshake("https://a", err, end.Add(time.Hour))
	require.True(t, ok)
	require.Regexp(t, "node's CA .* expired at 2001-09-09 01:46:40 UTC", report.Findings[0].What)
}

func TestNodeThatASharedCertificateOmitsIsAWarning(t *testing.T) {
	unnamed := []adminapi.UnnamedAddress{{Address: "b:7670", Names: []string{"a"}, OthersNamed: true}}
	warnings, notices := judgeNames([]*nodeStatus{{state: adminapi.State{Node: 2, UnnamedAddresses: unnamed}}}, nil)
	require.Empty(t, notices)
	require.Contains(t, warnings[0].What, "is for a, not for its address b:7670")
}
