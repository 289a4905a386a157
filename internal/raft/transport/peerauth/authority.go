package peerauth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"time"
)

// Authority signs the certificates of nodes.
type Authority struct {
	cert *x509.Certificate
	key  crypto.Signer

	chain [][]byte // cert in DER, and any certificates that follow it in its file
}

// Backdated is how long before its creation a certificate becomes valid. It allows for clock differences between nodes.
const Backdated = time.Hour

// NewAuthority makes an authority, and gives its certificate and key in PEM.
func NewAuthority(validity time.Duration) (a *Authority, cert, key []byte, err error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "cmq nodes"}, IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	a = new(Authority)
	if cert, key, err = a.sign(template, validity); err != nil {
		return nil, nil, nil, err
	}
	a, err = ReadAuthority(cert, key)
	return a, cert, key, err
}

// ReadAuthority parses the certificate and key that NewAuthority returned.
func ReadAuthority(cert, key []byte) (*Authority, error) {
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, err
	}
	signer, ok := pair.PrivateKey.(crypto.Signer)
	if !ok || !pair.Leaf.IsCA {
		return nil, fmt.Errorf("it is not a CA certificate")
	}
	return &Authority{pair.Leaf, signer, pair.Certificate}, nil
}

// Expires returns the authority's expiry time. No certificate that it has signed is valid longer.
func (a *Authority) Expires() time.Time { return a.cert.NotAfter }

// Chain returns the authority's certificate in PEM, followed by those of its issuers if it was read with them.
func (a *Authority) Chain() (text []byte) {
	for _, der := range a.chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text
}

// Issue makes a certificate with its key for a node, both in PEM. It does not outlast the authority.
func (a *Authority) Issue(name Name, validity time.Duration) (cert, key []byte, err error) {
	return a.sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: fmt.Sprintf("node %d of %s", name.Node, name.Cluster)}, URIs: []*url.URL{name.URI()},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, validity)
}

// IssueServer issues a server certificate and key for the given host names and addresses.
func (a *Authority) IssueServer(hosts []string, validity time.Duration) (cert, key []byte, err error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: hosts[0]}, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return a.sign(template, validity)
}

// IssueClient issues a client certificate and key with the given common name.
func (a *Authority) IssueClient(name string, validity time.Duration) (cert, key []byte, err error) {
	return a.sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, validity)
}

// sign generates a key and its certificate. The authority's own certificate is self-signed.
func (a *Authority) sign(template *x509.Certificate, validity time.Duration) (cert, key []byte, err error) {
	privateKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	now := time.Now()
	template.NotBefore, template.NotAfter = now.Add(-Backdated), now.Add(validity)
	template.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, nil, err
	}
	parent, signer := template, crypto.Signer(privateKey)
	if a.cert != nil {
		parent, signer = a.cert, a.key
		if a.cert.NotAfter.Before(template.NotAfter) {
			template.NotAfter = a.cert.NotAfter
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, privateKey.Public(), signer)
	if err != nil {
		return nil, nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(privateKey)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), nil
}
