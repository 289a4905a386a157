package transport

import "strings"

// RefusalReason says why a node has refused a connection.
type RefusalReason int

// The reasons that a node can act on.
const (
	refusedOtherwise RefusalReason = iota
	refusedTooOld
	refusedRemoved
	refusedLeftBehind
	refusedNoCluster
)

// Reason decodes the refusal. A node refuses before a feature level is agreed, so all releases use the format of the
// first: a text, whose fixed parts are part of the protocol.
func (e *RefusedError) Reason() RefusalReason {
	switch {
	case strings.HasPrefix(e.Why, tooOld):
		return refusedTooOld
	case strings.HasPrefix(e.Why, removed):
		return refusedRemoved
	case strings.HasPrefix(e.Why, leftBehind):
		return refusedLeftBehind
	case strings.HasSuffix(e.Why, errNoCluster.Error()):
		return refusedNoCluster
	}
	return refusedOtherwise
}
