// Package set replicates one state machine across the nodes of one replica set (one Raft group).
//
// Replica is the Raft driver. It has no goroutines, clock, disk or network: messages, ticks and finished disk jobs go in, and
// messages and disk jobs come out. The simulator drives it directly. In production, Host adds goroutines and timers. The replicated
// state is known only through the interface Machine, which package engine implements for queues and package controller for metadata.
//
//	Step, Tick, Read, ...        Ready
//	       │                       │
//	       ▼                       ▼
//	  ┌─────────┐  committed  ┌─────────┐
//	  │ RawNode │ ──────────► │ Machine │ ──► replies
//	  └─────────┘ ◄────────── └─────────┘
//	    │     │    NextEntry       │
//	    │     │                    └──► snapshot, in slices ──► Job: files, in the background
//	    │     └──► Envelope: messages to the other replicas
//	    └────────► Job: one pwritev and one fdatasync for all queued entries; then Done
//
// Outside Raft, replicas request missing data from each other. Package repair decides what is missing and in which order to restore
// it, package fetch chooses the peer to ask, and package serve answers. These packages do not know Replica, which sends their
// requests and runs their disk steps.
//
//   - A replica that lags too far is seeded from a snapshot (snapshot_download.go).
//   - A replica that has lost acknowledged data is repaired before it votes again (repair.go).
//   - Package maintain takes snapshots, and compacts, checks and repairs the files (maintenance.go).
//   - The replicas' states are compared by checksum (digest.go).
//
// In this package a snapshot is the state machine's saved state at one log index. Raft's snapshot message is always called MsgSnap.
// It carries only metadata (raftpb.Snapshot), and makes its receiver download the snapshot.
//
// DESIGN.md explains why no committed entry is lost.
package set
