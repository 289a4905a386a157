// Package api is the vocabulary that all other packages share. It has only validation and naming logic, and imports no other package
// of this module.
//
// Its main parts are:
//   - ids (NodeID, SetID, QueueID, ShardID, MsgID, Handle) and the metadata records Queue, Topic, Subscription, Set and Node;
//   - Request, Call and Reply, which the front ends and the router send to the leader of a replica set;
//   - Error, the catalogue of errors that clients see, and Limits;
//   - Level and the gates in features.go, which say from which feature level on a new feature is available;
//   - the types of relocation (Relocation, Handover) and of two-site replication (Sites, Switch, MirrorControl, ReportEntry).
//
// In the comment of a call, "Reply:" lists the fields of Reply that the call fills in.
package api
