package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/raft/transport"
)

// protections lists the security settings in use, which a backup records. A node with peer.tls: off is being taken off its secret or
// certificate, so those are omitted.
func (n *Node) protections() (settings []string) {
	peerTLS := n.network.Mode() != transport.Off
	add := func(setting string, given bool) {
		if given && !slices.Contains(settings, setting) {
			settings = append(settings, setting)
		}
	}
	add("cluster.secret_file", peerTLS && n.opt.Secret != nil)
	add("peer.cert_file", peerTLS && n.certs.Peer != nil)
	add("tls.cert_file", n.certs.Client != nil)
	add("tls.required", n.opt.TLSRequired)
	add("tls.admin_required", n.opt.AdminTLSRequired)
	add("tls.client_ca_file", n.opt.ClientTLS.ClientCA != "")
	add("auth.issuers", len(n.opt.Issuers) > 0)
	add("storage.erase_deadline", n.opt.Storage.EraseDeadline > 0)
	shared := n.sharedSettings()
	encrypts := slices.ContainsFunc(shared, func(s drift.Setting) bool {
		return s.Name == drift.StorageEncryption && s.Value == "on"
	})
	for _, s := range shared {
		switch s.Name {
		case "peer.tls", drift.StorageEncryption: // the credentials and the key turn these on
		case drift.TLSRequired: // added above; false is no protection, although it is not the default
		case "cluster.secret_file", "peer.cert_file", "peer.ca_file":
			add(s.Name, peerTLS && !s.Default)
		case "storage.key_file", "storage.key_command":
			add(s.Name, encrypts && !s.Default)
		default:
			add(s.Name, s.Impact == adminapi.ImpactSecurity && !s.Default)
		}
	}
	return settings
}

// checkRestoredCredentials refuses to start the first node of a restored cluster without the secret or the certificate that
// protected the original cluster. In the original, the other nodes would have rejected such a node. Here it would admit any node,
// and replicate all messages to it.
func (n *Node) checkRestoredCredentials() error {
	id := n.identity.Load()
	if !id.NeedsCredentials || n.opt.Secret != nil || n.certs.Peer != nil || n.network.Mode() != transport.Require {
		return nil
	}
	return fmt.Errorf("%s was restored from a cluster whose nodes had a secret or certificates, and this node has neither, so it would admit any node: "+
		"set cluster.secret_file to the old cluster's secret, or set peer.cert_file. To run without this protection, set peer.tls: off", n.opt.DataDir)
}

// sharedSettings describes this node's settings that must agree with other nodes.
func (n *Node) sharedSettings() []drift.Setting {
	if n.opt.SharedSettings == nil {
		return nil
	}
	peerTLS := ""
	if n.opt.Secret != nil || n.certs.Peer != nil {
		peerTLS = map[transport.Mode]string{transport.Off: "off", transport.Auto: "auto", transport.Require: "require"}[n.network.Mode()]
	}
	list := n.opt.SharedSettings(peerTLS)
	for i := range list {
		if list[i].Name == drift.StorageEncryption {
			list[i].Storage = n.storage()
		}
	}
	return list
}

// storage describes the encryption of this node's files for other nodes.
func (n *Node) storage() api.NodeStorage {
	return api.NodeStorage{Mode: n.opt.Storage.encryptionMode(), Keys: strings.Join(n.identity.Load().StorageKeys, ", ")}
}
