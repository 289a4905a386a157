//go:build linux

package faults

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/cluster"
)

// networked in the environment is the path of cmq, and says that this process has a network namespace of its own.
const networked = "CMQ_FAULTS_NETWORKED"

// InNetwork runs the rest of the test in a process with a network of its own, which ends with it. It reports whether this is
// that process; if not, the test has been run. binary is cmq, for that process.
func InNetwork(t *testing.T, binary string) bool {
	t.Helper()
	if os.Getenv(networked) != "" {
		return true
	}
	cmd := again(networked + "=" + binary)
	cmd.Args = append(cmd.Args, "-test.run=^"+t.Name()+"$")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	require.NoError(t, cmd.Run())
	return false
}

// Network is a switch with this process at one port and a node, in a namespace of its own, at each other one. Packets from
// one port to another can be lost.
//
//	this process 10.0.0.100 ── bridge ──┬── node 1, 10.0.0.1
//	                                    ├── node 2, 10.0.0.2 …
type Network struct {
	t     testing.TB
	homes map[int]Namespace
}

// Outside is this process as an end of a Network.
const Outside = 100

// NewNetwork makes one. It needs InNetwork.
func NewNetwork(t testing.TB, nodes int) *Network {
	n := &Network{t: t, homes: map[int]Namespace{Outside: Here}}
	n.ip(Outside, "link set lo up", "link add cmq type bridge", "link set cmq address "+mac(Outside), "addr add "+address(Outside)+"/24 dev cmq", "link set cmq up")
	for id := 1; id <= nodes; id++ {
		home := NewNamespace(t)
		n.homes[id] = home
		port := fmt.Sprint("port", id)
		n.ip(Outside, fmt.Sprintf("link add %s type veth peer name cmq address %s netns %d", port, mac(id), home),
			"link set "+port+" master cmq", "link set "+port+" up")
		n.ip(id, "link set lo up", "addr add "+address(id)+"/24 dev cmq", "link set cmq up")
	}
	n.Heal()
	return n
}

// Home is where a node lives, for cluster.Options.
func (n *Network) Home(id int) cluster.Home {
	return cluster.Home{Addr: address(id), Enter: n.homes[id].Enter()}
}

func address(id int) string { return fmt.Sprint("10.0.0.", id) }
func mac(id int) string     { return fmt.Sprintf("02:00:00:00:00:%02x", id) }

// nowhere is an address that no port has.
const nowhere = 255

// Lose loses all packets from one end to others, those of connections that are open too. Nobody is told.
func (n *Network) Lose(from int, to ...int) { n.lead(from, nowhere, to) }

// Heal loses nothing any more.
func (n *Network) Heal() {
	for from := range n.homes {
		var others []int
		for to := range n.homes {
			if to != from {
				others = append(others, to)
			}
		}
		n.lead(from, 0, others)
	}
}

// lead has packets from one end to others go to the port of end via, or, if that is 0, to their own. The address of a card
// is what a switch knows its ports by; here it is never asked for, only set.
func (n *Network) lead(from, via int, to []int) {
	var commands []string
	for _, id := range to {
		port := via
		if port == 0 {
			port = id
		}
		commands = append(commands, fmt.Sprintf("neigh replace %s lladdr %s nud permanent dev cmq", address(id), mac(port)))
	}
	n.ip(from, commands...)
}

// ip runs commands of ip(8) at one end.
func (n *Network) ip(id int, commands ...string) {
	n.t.Helper()
	n.homes[id].IP(n.t, commands...)
}
