// Package link connects the nodes of two sites, and carries calls and shipments between them.
package link

import "time"

// Service is what a call is for. The numbers are part of what sites say to each other.
type Service uint8

// The services.
const (
	Gate     Service = iota + 1 // shipments for twins
	Requests                    // of clients, for what is active at the other site
	Facts                       // the metadata of the leading site
	Changes                     // of the metadata, for the leading site
	Leases                      // without which a node is fenced
	Switches                    // the steps of a switch
	Lists                       // what differs after a forced switch
	Status                      // how the other site sees things
	Pairs                       // addresses and pauses
	services                    // one more than the last
)

// State is the link as one node sees it.
type State struct {
	Up        bool      // the other site has answered lately
	Heard     time.Time // when anything came from there last; zero: not since this node started
	RoundTrip time.Duration

	Sent, Received         uint64 // bytes, before compression and duplication
	SentWire, ReceivedWire uint64 // bytes on the connections
	Connections            int
}
