package route_test

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAllNodesGetTheSameSigningKey(t *testing.T) {
	c, _ := withQueue(t, 1)
	certificates, err := c.router(1).SigningCertificates(t.Context())
	require.NoError(t, err)
	require.Empty(t, certificates, "a request without sign-in must not create a key")

	c.nodes[2].fallBehind()
	c.nodes[3].fallBehind()
	key, err := c.router(1).SigningKey(t.Context())
	require.NoError(t, err)
	same, err := c.router(2).SigningKey(t.Context())
	require.NoError(t, err)
	require.Equal(t, key, same)
	certificates, err = c.router(3).SigningCertificates(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{key.Certificate}, certificates)

	block, _ := pem.Decode([]byte(key.Certificate))
	certificate, err := x509.ParseCertificate(block.Bytes)
	require.NoError(t, err)
	der, err := base64.StdEncoding.DecodeString(key.PrivateKey)
	require.NoError(t, err)
	private, err := x509.ParsePKCS8PrivateKey(der)
	require.NoError(t, err)
	require.True(t, private.(*rsa.PrivateKey).PublicKey.Equal(certificate.PublicKey))
}
