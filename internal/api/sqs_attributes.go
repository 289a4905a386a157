package api

import (
	"cmp"
	"slices"
	"strings"
)

// SQSAttributes are the attributes of a queue that only SQS clients can set.
type SQSAttributes struct {
	Tags TextMap
	// Stored has the attributes that cmq returns as they were given, such as Policy. The effects of these texts are in the other fields.
	Stored TextMap
	// RequireTLS refuses requests about the queue's messages on connections without TLS, in every protocol.
	RequireTLS bool
	Sources    SourceFilter
	Awaited    AwaitedDeadLetter
}

// AwaitedDeadLetter is a dead-letter policy by receive count whose queue an SQS client has deleted, or a copy of such a policy. As in SQS,
// it applies again when a queue with that name is created. It is zero if the queue has a dead-letter queue.
type AwaitedDeadLetter struct {
	Queue           string
	MaxReceiveCount int
}

// SQSSettings changes SQSAttributes. A nil field was not given.
type SQSSettings struct {
	Tags       *MapChange
	Stored     *MapChange
	RequireTLS *bool
	Sources    *SourceFilter

	// UnrestrictedDeadLetter allows QueueSettings.DeadLetter to form a chain of dead-letter queues, and to name a queue that already
	// has the maximum number of source queues. CMQ's API publishes errors for both. A cycle is never allowed.
	UnrestrictedDeadLetter bool
	// AwaitDeadLetter makes QueueSettings.DeadLetter an AwaitedDeadLetter if its queue does not exist, or if an SQS client could not
	// choose that queue. It implies UnrestrictedDeadLetter, and needs PolicyReceives.
	AwaitDeadLetter bool
}

// Limits of SQSAttributes.
const (
	MaxQueueTags = 50
	// MaxTextMap is the size limit of Tags and of Stored in bytes. It leaves room for MaxQueueTags of the longest tags of SQS.
	MaxTextMap = 80 << 10
)

// apply changes the attributes. It fails with ErrQueueTags or ErrQueueChanged.
func (s *SQSSettings) apply(a *SQSAttributes) *Error {
	set(&a.RequireTLS, s.RequireTLS)
	set(&a.Sources, s.Sources)
	if err := cmp.Or(s.Tags.applyTo(&a.Tags), s.Stored.applyTo(&a.Stored)); err != nil {
		return err
	}
	switch {
	case s.Tags != nil && (len(a.Tags.Map()) > MaxQueueTags || len(a.Tags) > MaxTextMap):
		return ErrQueueTags
	case len(a.Stored) > MaxTextMap:
		return ErrParameters
	}
	return nil
}

// SourceFilter says which queues may choose a queue as their dead-letter queue. The zero value allows all queues. Any other value is
// a comma followed by the allowed names, in lower case and separated by commas.
type SourceFilter string

// OnlySources returns the filter that allows only the queues with these names.
func OnlySources(names ...string) SourceFilter {
	return SourceFilter("," + FoldName(strings.Join(names, ",")))
}

// Allows reports whether the filter allows the queue with this name.
func (f SourceFilter) Allows(name string) bool {
	return f == "" || slices.Contains(strings.Split(string(f), ","), FoldName(name))
}
