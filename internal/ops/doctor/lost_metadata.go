package doctor

import "github.com/opencmq/cmq/internal/api/adminapi"

// judgeLostMetadata says what works while set 0 is lost. Nodes without a replica of that set report it too.
func judgeLostMetadata(s *adminapi.State) []Finding {
	if !s.Metadata.Lost {
		return nil
	}
	return []Finding{{Error, "set 0", "the replica set that stores the metadata has no leader that this node can reach",
		"Queues and topics whose own replica set has a majority keep working. " +
			"Changes of queues, topics and keys fail, and no replica is replaced.",
		"Start or reconnect the nodes that do not answer. If their disks are lost, follow the runbook for a lost majority."}}
}
