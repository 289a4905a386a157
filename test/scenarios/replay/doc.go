// Package replay tests the rewind windows of topics and the replays of subscriptions, with whole nodes on virtual time.
package replay
