package api

import "time"

// AskReplica lets a backup send the leader of a set one of the requests that replicas send each other. Request.Shard is not used.
//
// Reply: Payload is the response. It is empty if the leader no longer keeps the data that this requester is copying.
type AskReplica struct {
	RequesterID uint64 `json:"Who"`      // identifies the backup; must differ from every node id
	Message     []byte `json:"Question"` // a message of the protocol between replicas
	// HoldTransfers pauses transfers for this long: the set accepts no messages from other sets, and does not forget messages that
	// it has sent to them. The leader responds once no such operation is in progress. A negative value resumes transfers.
	HoldTransfers time.Duration `json:"Apart"`
}

// Kind implements Call.
func (*AskReplica) Kind() Kind { return KindAskReplica }
