package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// protections lists the security settings in use, which a backup records.
func (n *Node) protections() (settings []string) {
	add := func(setting string, given bool) {
		if given && !slices.Contains(settings, setting) {
			settings = append(settings, setting)
		}
	}
	add("cluster.secret_file", n.opt.Secret != nil)
	add("peer.cert_file", n.certs.Peer != nil)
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
		case drift.StorageEncryption: // the key turns it on
		case drift.TLSRequired: // added above; false is no protection, although it is not the default
		case "cluster.secret_file", "peer.cert_file", "peer.ca_file":
			add(s.Name, !s.Default)
		case "storage.key_file", "storage.key_command":
			add(s.Name, encrypts && !s.Default)
		default:
			add(s.Name, s.Impact == adminapi.ImpactSecurity && !s.Default)
		}
	}
	return settings
}

// recordAuthentication sets Identity.Private once the node has reached a majority. Until then, release 0.9.0 can still
// rejoin a cluster without a secret, to which this release was installed too early.
func (n *Node) recordAuthentication(ctx context.Context) {
	for n.network.HasCredentials() && !n.identity.Load().Private && ctx.Err() == nil {
		err := n.meta.Sync(ctx)
		if err == nil {
			err = n.identity.Update(func(id *datadir.Identity) bool {
				id.Private = true
				return true
			})
		}
		if err != nil {
			clock.Wait(ctx, n.clock, time.Second, nil)
		}
	}
}

// sharedSettings describes this node's settings that must agree with other nodes.
func (n *Node) sharedSettings() []drift.Setting {
	if n.opt.SharedSettings == nil {
		return nil
	}
	list := n.opt.SharedSettings()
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
