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

func TestNewNodeOpensOnlyWhatTheMemberOpens(t *testing.T) {
	closed := map[string]bool{"admin.addr": true, "tcp.addr": true}
	config := JoinConfig(Joiner{ID: 4, Host: "10.0.0.4", Port: "7672", OnLoopback: closed}, Node{})
	for _, want := range []string{`"10.0.0.4:7670"`, `"127.0.0.1:7671"`, `"127.0.0.1:7673"`} {
		require.Contains(t, config.YAML, want)
	}
	config = JoinConfig(Joiner{ID: 4, Host: "127.0.0.4", Port: "7672", OnLoopback: closed}, Node{})
	require.Contains(t, config.YAML, `"127.0.0.4:7673"`, "the member uses 127.0.0.1 on the same machine")
}
