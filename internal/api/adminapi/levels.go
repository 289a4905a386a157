package adminapi

import "github.com/opencmq/cmq/internal/api"

// Levels has the cluster's feature level and the levels that its nodes support.
type Levels struct {
	Level   api.ClusterLevel `json:"level"`   // in force
	Release string           `json:"release"` // the first release that supports Level
	Next    api.ClusterLevel `json:"next"`    // the level that can be put in force; equal to Level if there is none
	Nodes   []NodeLevel      `json:"nodes"`   // ascending
	Waits   []string         `json:"waits"`   // why a newer level that some node supports cannot be put in force yet
	Behind  []api.SetID      `json:"behind"`  // sets that are below Level or do not respond; they are raised once they have a leader
}

// NodeLevel has the release and the newest feature level of one node.
type NodeLevel struct {
	Node      api.NodeID       `json:"node"`
	Replicas  int              `json:"replicas"`  // its number of replicas; an unreachable node without replicas is not waited for
	Reachable bool             `json:"reachable"` // from the responding node; if false, the fields below are the last known values
	Version   string           `json:"version"`   // its release; empty if it has never been reached
	Level     api.ProgramLevel `json:"level"`     // the newest level that it supports; 0 if it has never been reached
}
