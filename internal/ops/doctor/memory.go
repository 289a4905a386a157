package doctor

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// judgeMemory reports a node whose memory for the state of messages has reached its limit. b may be nil.
func judgeMemory(node string, b *adminapi.MemoryBudget) []Finding {
	if b == nil || !isMemoryFull(b) {
		return nil
	}
	return []Finding{memoryFinding(Error, node, b)}
}

// noticeMemory names the nodes that are near that limit. They refuse nothing yet, so they must not fail a script that waits
// for a healthy cluster, such as the rolling restart that gives the nodes more memory.
func noticeMemory(states []*adminapi.State) (list []Finding) {
	for _, s := range states {
		if b := s.Memory; b != nil && b.Filling() && !isMemoryFull(b) {
			list = append(list, memoryFinding(Notice, fmt.Sprintf("node %d", s.Node), b))
		}
	}
	return mergeFindings(list)
}

func isMemoryFull(b *adminapi.MemoryBudget) bool { return b.Percent() >= 100 }

func memoryFinding(level Level, node string, b *adminapi.MemoryBudget) Finding {
	f := Finding{
		Level: level, Subject: node,
		What: fmt.Sprintf("the state of messages takes %d %% of its memory limit of %s", b.Percent(), adminapi.Size(b.Limit)),
		Means: "From 100 percent on, large users refuse messages with a group, a deduplication id, a delay or a transaction. " +
			"If the use keeps growing, all queues and topics do.",
		Do: "Give the node more memory.",
	}
	countsTowardsLimit := func(u adminapi.MemoryUser) bool { return u.Mostly != adminapi.MostlyHoles }
	if i := slices.IndexFunc(b.Largest, countsTowardsLimit); i >= 0 {
		f.Do = memoryAdvice(b.Largest[i])
	}
	return f
}

func memoryAdvice(u adminapi.MemoryUser) string {
	name := u.Name
	if u.Account != "" && u.Account != api.FirstAccount {
		name = u.Account + "/" + u.Name
	}
	switch {
	case u.Mostly == api.MemoryOfDedupIDs.String() && u.Topic:
		return fmt.Sprintf("Shorten the deduplication window of topic %s, or give the node more memory.", name)
	case u.Mostly == api.MemoryOfDedupIDs.String():
		return fmt.Sprintf("Shorten the deduplication window of queue %s, or give the node more memory. Consuming frees no ids.", name)
	case u.Topic:
		return fmt.Sprintf("Let the subscriptions of topic %s deliver their backlog and failed messages, or give the node more memory.", name)
	case u.Mostly == api.MemoryOfDueTimes.String():
		return fmt.Sprintf("Cancel delayed messages of queue %s, consume those that are due, or give the node more memory.", name)
	case u.Mostly == api.MemoryOfTransactions.String():
		return fmt.Sprintf("Commit or roll back the transactions of queue %s, or give the node more memory.", name)
	}
	return fmt.Sprintf("Receive and delete the messages of queue %s, or give the node more memory.", name)
}
