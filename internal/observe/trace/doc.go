// Package trace records the events of one replica's messages, for longer than the log and the messages themselves are kept, and
// builds the trace of one message from them. Package engine feeds and queries the Index, and package route calls Build.
//
//	Apply ──events──► block in memory ──Save, with each snapshot──► file ──Find──► Findings ──Build, with other sets'──► api.Trace
//	                                                                  ▲
//	                                       another replica ──Export, Import
//
// The index is derived from the log and is not part of the replicated state. No request waits for it, and its failures never stop a
// replica. Events that a crash loses from memory are recreated when the log is replayed from the snapshot. A replica has a gap if it
// skipped entries by installing a snapshot, or if a file is damaged. All replicas produce the same events, so another replica's file
// can fill the gap.
//
// The source files: block.go and file.go (formats), keys.go (which blocks to read), index.go (the list of files and blocks), save.go
// (writing and expiry), erase.go (removing reasons), gaps.go (copying between replicas),
// find.go and findings.go (searching), builder.go (building the trace), attempts.go (listing pushes).
package trace
