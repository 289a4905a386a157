package certs

import (
	"crypto/x509"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

func TestUnnamedAddressesShowWhetherOtherNodesAreNamed(t *testing.T) {
	leaf := &x509.Certificate{DNSNames: []string{"*.nodes.example", "proxy"}}
	nodes := []*api.Node{
		{ID: 1, HTTP: "a.nodes.example:7670"},
		{ID: 2, HTTP: "10.0.0.2:7670", TCP: "10.0.0.2:7671"},
	}
	require.Empty(t, unnamedAddresses(leaf, 1, nodes))
	require.Equal(t, []adminapi.UnnamedAddress{
		{Address: "10.0.0.2:7670", Names: leaf.DNSNames, OthersNamed: true},
		{Address: "10.0.0.2:7671", Names: leaf.DNSNames},
	}, unnamedAddresses(leaf, 2, nodes))
}
