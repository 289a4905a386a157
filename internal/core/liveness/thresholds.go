package liveness

import "time"

// The base values. Other packages own them, and a test in package contact compares them.
const (
	// Ping is how often a healthy peer answers, and the longest time between two observations of a running process.
	Ping = 200 * time.Millisecond
	// Tick is Raft's unit of time, and the margin for a late answer.
	Tick = 50 * time.Millisecond
	// RequestWait is how long a request waits for a leader.
	RequestWait = 8 * time.Second
)

// The thresholds, in ascending order. TestThresholdsAreOrdered says what depends on the order.
const (
	// OverdueAfter is the silence of a peer that has missed a ping. This node then relays nothing to it.
	OverdueAfter = Ping + Tick
	// PausedAfter is the time between two observations above which this process has been paused.
	PausedAfter = 2 * Ping
	// SuspectAfter is the silence from which a peer gets no requests, which could get stuck there.
	SuspectAfter = OverdueAfter + Ping
	// ProbeEvery is the time between two probes of a set.
	ProbeEvery = 10 * Tick
	// DeposeAfter is the silence from which a leader is replaced, even if its own messages still arrive.
	DeposeAfter = 14 * Tick
	// UnreachableAfter is the silence from which a peer counts towards no majority, and calls to it are cancelled.
	UnreachableAfter = 2 * SuspectAfter
	// FreshFor is how long a report is used, and how long a resumed process may take to get new reports.
	FreshFor = 5 * Ping
	// DownAfter is the silence from which a node is shown as down, and gets no replica. It also limits a probe.
	DownAfter = 2 * FreshFor
	// AwayAfter is how long a node waits for set 0 before it serves without it. A pause of this length may hide a loss.
	AwayAfter = 3 * FreshFor
	// LostAfter is how long a replica must be out of reach, hung or without data to have failed.
	LostAfter = 5 * FreshFor
	// AbsentAfter is how long a move waits for a node that is down, or for a set without a leader.
	AbsentAfter = time.Minute
)

// MissedReports is how many monitoring intervals this node waits for the metrics of a node before that node is down.
const MissedReports = 2
