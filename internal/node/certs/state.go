package certs

import (
	"crypto/x509"
	"net"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/certchain"
)

// Describe adds the certificates to a node's state, which must have its Peers already.
func (s *Set) Describe(state *adminapi.State, nodes []*api.Node) {
	if s.Peer != nil && state.Peers != nil {
		state.Peers.CA = issuingCA(s.Peer.FirstToExpire())
	}
	if s.Client == nil {
		return
	}
	leaf := s.Client.Leaf()
	state.ClientCertificateBegins = new(leaf.NotBefore)
	state.ClientCertificateExpires = new(leaf.NotAfter)
	if first := s.Client.FirstToExpire(); !first.Equal(leaf) {
		state.ClientCertificateCA = issuingCA(first)
	}
	state.UnnamedAddresses = unnamedAddresses(leaf, s.cfg.Self, nodes)
}

// issuingCA returns nil if cert is not that of a CA.
func issuingCA(cert *x509.Certificate) *adminapi.IssuingCA {
	if !cert.IsCA {
		return nil
	}
	return &adminapi.IssuingCA{Subject: cert.Subject.String(), Begins: cert.NotBefore, Expires: cert.NotAfter}
}

// unnamedAddresses returns the addresses for clients of node self that a certificate does not name.
func unnamedAddresses(leaf *x509.Certificate, self api.NodeID, nodes []*api.Node) (list []adminapi.UnnamedAddress) {
	named := func(address string) bool {
		host, _, err := net.SplitHostPort(address)
		return err == nil && leaf.VerifyHostname(host) == nil
	}
	var own api.Node
	var http, tcp []string
	for _, n := range nodes {
		if n.ID == self {
			own = *n
		}
		http = append(http, n.HTTP)
		tcp = append(tcp, n.TCP)
	}
	check := func(address string, ofAllNodes []string) {
		if address != "" && !named(address) {
			list = append(list, adminapi.UnnamedAddress{
				Address: address, Names: certchain.Names(leaf), OthersNamed: slices.ContainsFunc(ofAllNodes, named),
			})
		}
	}
	check(own.HTTP, http)
	check(own.TCP, tcp)
	return list
}
