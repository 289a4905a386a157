package node

import (
	"github.com/opencmq/cmq/internal/delivery/push/sms"
	"github.com/opencmq/cmq/internal/node/restart"
)

// buildRestartCheck creates the check of the node's files, if its configuration can be read again.
func (n *Node) buildRestartCheck() {
	o := &n.opt
	if o.NextStart == nil {
		return
	}
	n.restart = restart.New(restart.Config{
		Load:    o.NextStart,
		Running: restart.Identity{Node: o.ID, Cluster: o.Cluster, SiteNumber: o.Site.Number(o.FirstBlock), DataDir: o.DataDir},
		Certs:   n.certs,
		Keys:    o.Storage.Keys, Encryption: n.encryption, CheckSecret: n.vault.CheckNextStart,
		NeedsCredentials: func() bool { return len(n.meta.Table().Nodes()) > 1 },
		CheckSMS: func(g sms.Gateway) error {
			_, err := sms.New(g, n.sender.Web)
			return err
		},
		RepairIdentity: n.repairIdentity,
		Clock:          n.clock, Logger: n.log,
	})
}

// repairIdentity writes the identity file again if it is lost. Without it the node could not start.
func (n *Node) repairIdentity() error {
	rewritten, err := n.identity.Repair()
	if rewritten {
		n.log.Warn("identity.json was missing, damaged or outdated; the node has written it again")
	}
	return err
}
