package drift

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNewNodeListensOnAllInterfacesUnlessItsAddressIsLoopback(t *testing.T) {
	for host, want := range map[string]string{
		"10.0.0.4":          ":7672",
		"node4.example.com": ":7672",
		"127.0.0.4":         "127.0.0.4:7672",
		"::1":               "[::1]:7672",
	} {
		config := JoinConfig(Joiner{ID: 4, Host: host, Port: "7672"}, Node{})
		require.Contains(t, config.YAML, "peer:\n  addr: \""+want+"\"\n", host)
	}
}
