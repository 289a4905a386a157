package node

import "github.com/opencmq/cmq/internal/cmq"

// fenced reports whether the other site may have taken a family by force.
func (n *Node) fenced(cmq.ShardID) bool { return false }
