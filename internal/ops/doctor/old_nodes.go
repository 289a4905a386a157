package doctor

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// judgeOldNodes warns if a node has AWS clients while another node runs a release that loses their messages.
func judgeOldNodes(s *adminapi.State) []Finding {
	if len(s.NodesWithoutAWS) == 0 || !s.HasAWSClients {
		return nil
	}
	return []Finding{oldNodesFinding(Warning, s)}
}

// noticeOldNodes reports the same danger while no node has had an AWS client.
func noticeOldNodes(states []*adminapi.State) []Finding {
	s := newestMetadata(states, func(s *adminapi.State) bool { return len(s.NodesWithoutAWS) > 0 })
	if s == nil || slices.ContainsFunc(states, func(s *adminapi.State) bool { return judgeOldNodes(s) != nil }) {
		return nil
	}
	return []Finding{oldNodesFinding(Notice, s)}
}

func oldNodesFinding(level Level, s *adminapi.State) Finding {
	nodes := api.JoinIDs(s.NodesWithoutAWS)
	return Finding{level, fmt.Sprintf("node %d", s.Node),
		fmt.Sprintf("messages that SQS or SNS clients send to node %s are lost: releases before 0.3.0 do not speak these protocols", nodes),
		"Such a node stores nothing and responds with HTTP status 200, which AWS SDKs can take for a successful send.",
		fmt.Sprintf("Upgrade node %s. Until then, keep AWS clients away from it: remove it from their load balancer, DNS name or list of endpoints.", nodes)}
}
