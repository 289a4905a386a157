package sqs

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// The attributes that exist only on FIFO queues. FifoThroughputLimit has no effect, and is kept in api.SQSAttributes.Stored.
const (
	fifoAttribute         = "FifoQueue"
	contentDedupAttribute = "ContentBasedDeduplication"
	dedupScopeAttribute   = "DeduplicationScope"
	throughputAttribute   = "FifoThroughputLimit"
)

var fifoAttributes = []string{fifoAttribute, contentDedupAttribute, dedupScopeAttribute, throughputAttribute}

// choice is the pair of values of an attribute that turns something off or on.
type choice struct{ off, on string }

var (
	booleanValues    = choice{"false", "true"}
	scopeValues      = choice{"queue", "messageGroup"}
	throughputValues = choice{"perQueue", "perMessageGroupId"}
)

// read returns nil if the attribute was not given. Only true and false may be written in any case.
func (c choice) read(given map[string]string, name string) (*bool, error) {
	text, ok := given[name]
	if !ok {
		return nil, nil
	}
	value := text
	if c == booleanValues {
		value = strings.ToLower(text)
	}
	if value != c.on && value != c.off {
		return nil, invalidAttributeValue.With("The value %s of %s is invalid. It must be %s or %s.", awswire.Quote(text), name, c.on, c.off)
	}
	return new(value == c.on), nil
}

func (c choice) show(on bool) string {
	if on {
		return c.on
	}
	return c.off
}

// readFIFO reads the FIFO attributes among the given attributes, for a FIFO queue that has the attributes current. It adds
// FifoThroughputLimit to stored, in the form of readStored's result.
func (change *attributeChange) readFIFO(given map[string]string, current *api.QueueAttributes, stored map[string]string) error {
	fifo, fifoErr := booleanValues.read(given, fifoAttribute)
	byContent, contentErr := booleanValues.read(given, contentDedupAttribute)
	perGroup, scopeErr := scopeValues.read(given, dedupScopeAttribute)
	highThroughput, throughputErr := throughputValues.read(given, throughputAttribute)
	if err := cmp.Or(fifoErr, contentErr, scopeErr, throughputErr); err != nil {
		return err
	}
	if fifo != nil && !*fifo {
		return invalidAttributeValue.With("%s cannot be changed after the queue is created.", fifoAttribute)
	}
	if *cmp.Or(highThroughput, new(hasHighThroughput(current))) && !*cmp.Or(perGroup, &current.Dedup.PerGroup) {
		return invalidAttributeValue.With("%s %s requires %s %s.", throughputAttribute, throughputValues.on, dedupScopeAttribute, scopeValues.on)
	}
	change.Groups = api.GroupSettings{FIFO: fifo, DedupByContent: byContent, DedupPerGroup: perGroup}
	// A FIFO queue that was created through CMQ's API may have no window.
	if current.Dedup.Window == 0 && (byContent != nil && *byContent || perGroup != nil && *perGroup) {
		change.DedupWindowSeconds = new(int64(api.FIFODedupWindow.Seconds()))
	}
	if highThroughput != nil {
		stored[throughputAttribute] = ""
		if *highThroughput {
			stored[throughputAttribute] = throughputValues.on
		}
	}
	return nil
}

// hasHighThroughput reports whether FifoThroughputLimit is perMessageGroupId. That value ends with the scope that it requires, which a
// CMQ client can change without changing the stored attributes.
func hasHighThroughput(a *api.QueueAttributes) bool {
	return a.Dedup.PerGroup && a.SQS.Stored.Map()[throughputAttribute] != ""
}

// showFIFO returns the FIFO attributes of a queue. They are empty for a standard queue.
func showFIFO(a *api.QueueAttributes) map[string]string {
	if !a.Groups.FIFO {
		return map[string]string{fifoAttribute: "", contentDedupAttribute: "", dedupScopeAttribute: "", throughputAttribute: ""}
	}
	return map[string]string{
		fifoAttribute:         "true",
		contentDedupAttribute: strconv.FormatBool(a.Dedup.ByContent),
		dedupScopeAttribute:   scopeValues.show(a.Dedup.PerGroup),
		throughputAttribute:   throughputValues.show(hasHighThroughput(a)),
	}
}

// fifoDifference returns the name of a deduplication attribute to which the change would give a new value, or "".
func (change *attributeChange) fifoDifference(a *api.QueueAttributes) string {
	switch wanted := change.Groups; {
	case wanted.DedupByContent != nil && *wanted.DedupByContent != a.Dedup.ByContent:
		return contentDedupAttribute
	case wanted.DedupPerGroup != nil && *wanted.DedupPerGroup != a.Dedup.PerGroup:
		return dedupScopeAttribute
	}
	return ""
}
