// Package sites tests two linked sites of whole nodes: replication, switchover, failover and the witness.
package sites
