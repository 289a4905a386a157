// Package certchain reads the names and the lifetime of a chain of X.509 certificates, for the commands that issue
// them and for the nodes' warnings. It does not decide whether a chain can be trusted.
package certchain

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"slices"
)

// Parse returns the certificates in PEM text. It skips all blocks that are not valid certificates.
func Parse(text []byte) (list []*x509.Certificate) {
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return list
		}
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			list = append(list, cert)
		}
		text = rest
	}
}

// FirstToExpire follows the issuers of leaf through candidates, and returns the certificate with which that chain
// ends. Of those that expire together it returns the highest, because renewing the others would not help.
func FirstToExpire(leaf *x509.Certificate, candidates []*x509.Certificate) *x509.Certificate {
	first := leaf
	current := leaf
	for range candidates { // bounds the walk if CAs have signed each other
		current = issuerOf(current, candidates)
		if current == nil {
			break
		}
		if !current.NotAfter.After(first.NotAfter) {
			first = current
		}
	}
	return first
}

// issuerOf returns the longest-lasting certificate of the CA that signed cert. It returns nil for a root.
func issuerOf(cert *x509.Certificate, candidates []*x509.Certificate) (issuer *x509.Certificate) {
	signed := func(ca *x509.Certificate) bool {
		return bytes.Equal(cert.RawIssuer, ca.RawSubject) && cert.CheckSignatureFrom(ca) == nil
	}
	if signed(cert) {
		return nil
	}
	for _, ca := range candidates {
		if signed(ca) && (issuer == nil || ca.NotAfter.After(issuer.NotAfter)) {
			issuer = ca
		}
	}
	return issuer
}

// Names returns the host names and IP addresses for which a certificate is valid.
func Names(cert *x509.Certificate) []string {
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}
