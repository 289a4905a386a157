package certchain

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// issue returns a certificate that expires in the given year. Each name has one key.
func issue(t *testing.T, name, issuer string, year int) *x509.Certificate {
	key := func(name string) ed25519.PrivateKey {
		seed := sha256.Sum256([]byte(name))
		return ed25519.NewKeyFromSeed(seed[:])
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA: name != "leaf", BasicConstraintsValid: true,
	}
	parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key(name).Public(), key(issuer))
	require.NoError(t, err)
	return Parse(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))[0]
}

func TestFirstToExpireFollowsTheIssuers(t *testing.T) {
	type list = []*x509.Certificate
	leaf := issue(t, "leaf", "a", 2040)
	for name, row := range map[string]struct {
		candidates list
		want       string
	}{
		"no CA":                    {nil, "leaf"},
		"later CA":                 {list{leaf, issue(t, "a", "a", 2041)}, "leaf"},
		"same end":                 {list{issue(t, "a", "a", 2040)}, "a"},
		"root, in any order":       {list{issue(t, "b", "b", 2030), issue(t, "a", "b", 2035)}, "b"},
		"intermediate":             {list{issue(t, "a", "b", 2030), issue(t, "b", "b", 2035)}, "a"},
		"unrelated CA":             {list{issue(t, "b", "b", 2030)}, "leaf"},
		"renewed CA":               {list{issue(t, "a", "a", 2030), issue(t, "a", "a", 2050)}, "leaf"},
		"CAs that sign each other": {list{issue(t, "a", "b", 2050), issue(t, "b", "a", 2030)}, "b"},
	} {
		require.Equal(t, row.want, FirstToExpire(leaf, row.candidates).Subject.CommonName, name)
	}
}
