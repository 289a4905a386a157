package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// maxConcurrentLinkChanges is how many subscriptions are changed at once. Their commands share the writes of set 0.
const maxConcurrentLinkChanges = 64

// moveSNSLinks runs before a node is removed. Without sqs.public_url, the links in a subscription's SNS messages begin with the
// address at which it was created. If that is the node's address, moveSNSLinks replaces it with the address of another node. It
// returns warnings about links that may still lead to the node.
func (h *membershipHandlers) moveSNSLinks(ctx context.Context, c *adminapi.NodeChange) (warnings []string, err error) {
	table := h.Meta.Table()
	if c.Do != "remove" || c.DryRun {
		return nil, nil
	}
	leaving := table.Node(c.Node)
	if leaving == nil { // a concurrent request has removed it
		return nil, nil
	}
	others := slices.DeleteFunc(table.Nodes(), func(n *api.Node) bool { return n.ID == c.Node })
	successor := h.linkTarget(table, c.Node)
	doubtful := map[string]bool{}
	var g errgroup.Group
	g.SetLimit(maxConcurrentLinkChanges)
	for _, topic := range table.AllTopics() {
		for _, s := range table.Subscriptions(topic.ID) {
			base, err := url.Parse(s.SNS.BaseURL)
			switch {
			case err != nil || base.Host == "" || slices.ContainsFunc(others, func(n *api.Node) bool { return leadsTo(base, n) }):
			case !leadsTo(base, leaving) || successor == "" || !table.CanMoveLinks():
				doubtful[s.SNS.BaseURL] = true
			default:
				identity := s.SNS.SNSIdentity
				identity.BaseURL = base.Scheme + "://" + successor
				g.Go(func() error { return h.setIdentity(ctx, topic, s, &identity) })
			}
		}
	}
	if err := g.Wait(); ctx.Err() != nil {
		return nil, adminapi.Errorf(adminapi.CodeUnavailable, "node %d was not removed yet, because the links of SNS subscriptions are still being "+
			"moved to another node; try again", c.Node)
	} else if err != nil { // for example, the other site owns the metadata and is down, which must not keep a lost node in the cluster
		warnings = append(warnings, fmt.Sprintf("the links in SNS messages could not be moved away from node %d: %s; set sqs.public_url on all nodes",
			c.Node, api.ErrorText(err)))
	}
	if len(doubtful) > 0 && !h.HasPublicURL {
		const maxShown = 5
		list := slices.Sorted(maps.Keys(doubtful))
		warnings = append(warnings, fmt.Sprintf("the links in some SNS messages begin with %s; if that leads only to node %d, set sqs.public_url on all nodes",
			strings.Join(list[:min(len(list), maxShown)], ", "), c.Node))
	}
	return warnings, nil
}

func (h *membershipHandlers) setIdentity(ctx context.Context, t *api.Topic, s *api.Subscription, identity *api.SNSIdentity) error {
	settings := api.SubscriptionSettings{SNS: api.SNSSubscriptionSettings{Identity: identity}, If: &api.SubscriptionCondition{ID: s.ID}}
	_, _, err := h.Meta.SetSubscription(ctx, t.Owner, t.Name, s.Name, settings)
	if errors.Is(err, api.ErrSubscriptionNotExist) || errors.Is(err, api.ErrTopicNotExist) {
		return nil
	}
	return err
}

// linkTarget returns the address for clients of a node that stays in the cluster, or "" if none has one. It prefers the target of
// the drain.
func (h *membershipHandlers) linkTarget(table *meta.Table, leaving api.NodeID) (address string) {
	for _, n := range table.Nodes() {
		usable := n.ID != leaving && n.HTTP != "" && !n.IsUnreachableLoopback(n.HTTP) && !table.StateOf(n.ID).Draining && h.IsResponsive(n.ID)
		if usable && (address == "" || n.ID == table.StateOf(leaving).Target) {
			address = n.HTTP
		}
	}
	return address
}

// leadsTo reports whether a URL has the node's port for clients, and the host of one of the node's addresses.
func leadsTo(u *url.URL, n *api.Node) bool {
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	if _, own, _ := net.SplitHostPort(n.HTTP); port != own {
		return false
	}
	return slices.ContainsFunc([]string{n.HTTP, n.Peer}, func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		return strings.EqualFold(host, u.Hostname()) || u.Hostname() == "localhost" && net.ParseIP(host).IsLoopback()
	})
}
