package link

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
)

// protocol names all that this package says on a connection.
const protocol = "cmq-site/1"

// ErrStranger says that somebody answers who does not have the keys of the pair.
var ErrStranger = errors.New("it does not have the secret of this pair of sites, or is another cluster than the one that was linked")

// Keys is how one cluster of a pair speaks TLS. Its certificate says nothing but its key, which the other one can compute as well; so nothing expires,
// and clocks do not matter. A node that is shown its own site's key refuses it.
func Keys(secret string, self, other uint64) *tls.Config {
	own, expected := keyOf(secret, self, other), keyOf(secret, other, self).Public().(ed25519.PublicKey)
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	certificate := must(x509.CreateCertificate(rand.Reader, template, template, own.Public(), own))
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: own}},
		ClientAuth:   tls.RequireAnyClientCert, InsecureSkipVerify: true, // there is no authority: the key itself is checked
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 || !expected.Equal(s.PeerCertificates[0].PublicKey) {
				return ErrStranger
			}
			return nil
		},
	}
}

// keyOf is the key with which a cluster speaks to the other one.
func keyOf(secret string, cluster, to uint64) ed25519.PrivateKey {
	use := fmt.Sprintf("cmq site link from %d to %d", cluster, to)
	return ed25519.NewKeyFromSeed(must(hkdf.Key(sha256.New, []byte(secret), nil, use, ed25519.SeedSize)))
}
