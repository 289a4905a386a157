package config

import "slices"

// LoadForStart is Load for a node that is about to start: its error also lists the problems of StartProblems.
func LoadForStart(src Sources) (Config, error) {
	return load(src, func(c *Config) Problems { return append(c.Validate(), c.StartProblems()...) })
}

// StartProblems returns every reason why a node must not start with this configuration and its data directory. Each
// names its cure, which must also work with the previous release, because operators apply it before they upgrade.
//
// Only a start, --check-config and the check of the next start apply these rules. Backups, recovery and the doctor read
// the same file, and must work while an older program still runs with it. That program may hold the directory's lock.
// The rules must not assume that Validate has passed.
func (c *Config) StartProblems() Problems {
	v := validator{c: c}
	v.peerCredentials()
	return v.problems
}

// HasPeerCredentials reports whether the node has a secret or a certificate with which it can prove that it belongs to
// the cluster.
func (c *Config) HasPeerCredentials() bool {
	return c.Cluster.SecretFile != "" || c.Peer.CertFile != ""
}

func (v *validator) peerCredentials() {
	c := v.c
	hasPeers := slices.ContainsFunc(c.Cluster.Nodes, func(p Peer) bool { return p.ID != c.Node.ID })
	if hasPeers && !c.HasPeerCredentials() {
		v.report("cluster.secret_file", "is not set, but cluster.nodes lists other nodes; create a secret with: "+
			"cmq cluster secret /etc/cmq/cluster.secret, and give that file to every node")
	}
}
