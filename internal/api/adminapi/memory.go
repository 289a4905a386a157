package adminapi

import "github.com/opencmq/cmq/internal/api"

// MemoryBudget says how much memory a node's replicas need for groups, deduplication ids, due times and other state of
// messages. The sizes are estimated from the numbers of records.
type MemoryBudget struct {
	Budget  uint64       `json:"budgetBytes"`       // what the whole process may use; 0: no limit
	Limit   uint64       `json:"limitBytes"`        // the state from which large users' sends are refused; 0: no limit
	Used    uint64       `json:"usedBytes"`         // the state of all replicas and mirrors on the node, without holes
	Largest []MemoryUser `json:"largest,omitempty"` // at most five, the largest first

	// Holes is the memory of the gaps between waiting messages, such as those that a job with a filter leaves.
	// It does not count towards Limit. It is absent if there are none.
	Holes uint64 `json:"holesBytes,omitempty"`
	// HolesLimit is the value of Holes from which jobs wait before they add more. It is absent if there is no limit.
	HolesLimit uint64 `json:"holesLimitBytes,omitempty"`
}

// MostlyHoles is the value of MemoryUser.Mostly for holes. The other values are those of api.MemoryKind.
const MostlyHoles = "holes"

// MemoryUser is a queue with its shards on one node, or a topic with its subscriptions.
type MemoryUser struct {
	Account string `json:"account,omitempty"` // its number; empty if the node's metadata lacks the queue or topic
	Name    string `json:"name"`              // or the id, if the node's metadata lacks the queue or topic
	Topic   bool   `json:"topic,omitempty"`
	Bytes   uint64 `json:"bytes"` // including holes
	// Mostly is the largest part of Bytes: groups, deduplication ids, due times, transactions, received messages
	// or holes.
	Mostly string `json:"mostly"`
}

// Percent returns Used in percent of Limit, or 0 if there is no limit.
func (b *MemoryBudget) Percent() uint64 {
	if b.Limit == 0 {
		return 0
	}
	return 100 * b.Used / b.Limit
}

// Filling reports whether the operator should act before sends are refused.
func (b *MemoryBudget) Filling() bool { return b.Percent() > api.MemoryWarningPercent }

// HolesFull reports whether jobs wait before they add holes.
func (b *MemoryBudget) HolesFull() bool { return b.HolesLimit > 0 && b.Holes >= b.HolesLimit }

// Type returns "queue" or "topic".
func (u MemoryUser) Type() string {
	if u.Topic {
		return "topic"
	}
	return "queue"
}

func (u MemoryUser) String() string {
	return api.Subject{Scope: api.Scope(u.Type()), Account: u.Account, Name: u.Name}.String()
}
