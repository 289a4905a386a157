package node

import (
	"context"

	"github.com/opencmq/cmq/internal/cmq"
)

// yieldLead lets the other site lead the accounts, queues and topics, and returns when it does.
func (n *Node) yieldLead(context.Context, cmq.SwitchID) error { return cmq.ErrNotYet }

// takeLead makes this site lead them, without the other one.
func (n *Node) takeLead(context.Context, cmq.SwitchID) error { return cmq.ErrNotYet }

// factsBehind reports whether the site that follows lacks changes that the leading one has made.
func (n *Node) factsBehind(context.Context) (bool, error) { return false, cmq.ErrNotYet }

// factNotes says what this site had changed after the other one took the lead, and what became of it.
func (n *Node) factNotes() []string { return nil }
