package drift

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// Joiner is a node that is about to join a cluster.
type Joiner struct {
	ID         api.NodeID
	Host, Port string // its peer address
	Cluster    string
	Members    []*api.Node

	// OnLoopback has the listeners, such as admin.addr, that the member does not open to other machines.
	OnLoopback map[string]bool
}

// JoinConfig writes the configuration of a new node, with the settings of the member from. A hidden value is left out in a way that
// keeps the node from starting until the operator has supplied it.
func JoinConfig(j Joiner, from Node) adminapi.NodeConfig {
	at := func(port string) string { return net.JoinHostPort(j.Host, port) }
	var file yamlFile
	file.set("node.id", fmt.Sprint(j.ID))
	file.set("cluster.name", fmt.Sprintf("%q", j.Cluster))
	file.set("cluster.join", "true")
	var nodes strings.Builder
	nodes.WriteString(fmt.Sprintf("\n    - {id: %d, peer: %q}", j.ID, at(j.Port)))
	for _, n := range j.Members {
		if n.ID != j.ID {
			nodes.WriteString(fmt.Sprintf("\n    - {id: %d, peer: %q}", n.ID, n.Peer))
		}
	}
	file.set("cluster.nodes", nodes.String())
	// The peer address may be that of a NAT, so the node listens on all interfaces. A loopback address never is, and other nodes of the
	// same machine may use the same port.
	listen := ":" + j.Port
	if net.ParseIP(j.Host).IsLoopback() {
		listen = at(j.Port)
	}
	file.set("peer.addr", fmt.Sprintf("%q", listen))
	file.set("peer.advertise", fmt.Sprintf("%q", at(j.Port)))
	file.set("http.addr", j.listenAddr("http.addr", "7670"))
	file.set("tcp.addr", j.listenAddr("tcp.addr", "7671"))
	file.set("admin.addr", j.listenAddr("admin.addr", "7673"))

	steps := []string{}
	for _, s := range from.Settings {
		name, value, step := s.Name, fmt.Sprintf("%q", s.Value), s.Step
		switch {
		case s.Default || name == "cluster.name":
			continue
		case name == "site.addr":
			_, port, _ := net.SplitHostPort(s.Value)
			value = fmt.Sprintf("%q", at(port))
		case name == "peer.cert_file" || name == "peer.key_file":
			old, own := fmt.Sprint("node-", from.ID), fmt.Sprint("node-", j.ID) // as cmq cert node names the files
			rename := strings.NewReplacer(old+".pem", own+".pem", old+"-key.pem", own+"-key.pem").Replace
			value = rename(value)
			step = rename(step)
		case s.SecretFile != "":
			name, value = name+"_file", fmt.Sprintf("%q", s.SecretFile)
			step = fmt.Sprintf("put the %s of node %d into %s", s.Name, from.ID, s.SecretFile)
		case s.Hidden:
			value, step = "", fmt.Sprintf("fill in the value of node %d, which is not shown because it may contain a credential", from.ID)
		}
		if step != "" {
			value += "   # " + step
			steps = append(steps, name+": "+step)
		}
		file.set(name, value)
	}
	return adminapi.NodeConfig{YAML: file.String(), Steps: steps}
}

// listenAddr returns the value of a listener's setting. The new node opens only what the member opens.
func (j *Joiner) listenAddr(name, port string) string {
	if j.OnLoopback[name] && !net.ParseIP(j.Host).IsLoopback() {
		return fmt.Sprintf("%q   # change the port if another node of the machine uses it", "127.0.0.1:"+port)
	}
	return fmt.Sprintf("%q", net.JoinHostPort(j.Host, port))
}

// yamlFile holds the lines of a configuration file by section, in the order in which the sections were first used.
type yamlFile struct{ sections, texts []string }

// set adds a key, such as "push.allow". value is in the syntax of YAML.
func (f *yamlFile) set(name, value string) {
	section, key, _ := strings.Cut(name, ".")
	i := slices.Index(f.sections, section)
	if i < 0 {
		i, f.sections, f.texts = len(f.sections), append(f.sections, section), append(f.texts, section+":\n")
	}
	if !strings.HasPrefix(value, "\n") {
		value = " " + value
	}
	f.texts[i] += "  " + key + ":" + value + "\n"
}

func (f *yamlFile) String() string { return strings.Join(f.texts, "") }
