package settings

import (
	"context"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/drift"
)

// RequestTag is the first byte of the call with which a node asks another node for its shared settings.
//
//	request:  u8 = 249, where requests of package route have their version
//	response: a list of drift.Setting, as JSON
const RequestTag = 0xf9

// collectTimeout limits the wait for a node. It is short enough for a status request of the other site.
const collectTimeout = time.Second

// Network reaches the other nodes of the cluster.
type Network interface {
	IsResponsive(api.NodeID) bool
	Call(ctx context.Context, node api.NodeID, payload []byte) ([]byte, error)
}

// HandleRequest serves a call with RequestTag.
func (c *Checker) HandleRequest([]byte) ([]byte, error) { return api.Payload(c.cfg.Shared()), nil }

// Collect asks all nodes of the cluster for their shared settings, in parallel. It needs no majority.
func (c *Checker) Collect(ctx context.Context) drift.Site {
	ctx, cancel := clock.WithTimeout(ctx, c.cfg.Clock, collectTimeout)
	defer cancel()
	members := c.cfg.Meta.Table().Nodes()
	nodes, errs := make([]drift.Node, len(members)), make([]error, len(members))
	var wg sync.WaitGroup
	for i, member := range members {
		nodes[i].ID = member.ID
		wg.Go(func() { nodes[i].Settings, errs[i] = c.ask(ctx, member.ID) })
	}
	wg.Wait()
	site := drift.Site{Name: c.cfg.SiteName, Recorded: map[api.NodeID]api.NodeStorage{}}
	for i, node := range nodes {
		if errs[i] == nil {
			site.Nodes = append(site.Nodes, node)
		} else {
			site.Unchecked = append(site.Unchecked, node.ID)
			site.Recorded[node.ID] = c.cfg.Meta.Table().StateOf(node.ID).Storage
		}
	}
	return site
}

func (c *Checker) ask(ctx context.Context, node api.NodeID) ([]drift.Setting, error) {
	if node == c.cfg.Self {
		return c.cfg.Shared(), nil
	}
	if !c.cfg.Network.IsResponsive(node) {
		return nil, api.ErrNoContact
	}
	response, err := c.cfg.Network.Call(ctx, node, []byte{RequestTag})
	if err != nil {
		return nil, err
	}
	return api.ReadPayload[[]drift.Setting](response)
}
