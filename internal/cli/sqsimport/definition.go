package sqsimport

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// tagsName stands for the tags of a queue in a list of attributes.
const tagsName = "Tags"

// Copied lists the parts of a queue's definition that an import copies.
var Copied = []string{
	"ContentBasedDeduplication", "DeduplicationScope", "DelaySeconds", "FifoThroughputLimit", "KmsDataKeyReusePeriodSeconds", "KmsMasterKeyId",
	"MaximumMessageSize", "MessageRetentionPeriod", "Policy", "ReceiveMessageWaitTimeSeconds", "RedriveAllowPolicy", "RedrivePolicy",
	"SqsManagedSseEnabled", "VisibilityTimeout", tagsName,
}

// fifoAttribute is copied too, but cannot be skipped.
const fifoAttribute = "FifoQueue"

// definition describes a queue as the destination should have it.
type definition struct {
	attributes, tags map[string]string
	deadLetterQueue  string // the name of the queue in RedrivePolicy, if any
}

func (d definition) fifo() bool { return d.attributes[fifoAttribute] != "" }

type redrivePolicy struct {
	Target   string      `json:"deadLetterTargetArn"`
	Receives json.Number `json:"maxReceiveCount,omitempty"` // accepts a number or a string, and is written as a number
}

// splitARN splits the ARN of a queue before the queue's name.
func splitARN(arn string) (prefix, name string) {
	i := strings.LastIndexByte(arn, ':') + 1
	return arn[:i], arn[i:]
}

// translateAttributes returns the definition for a queue with these attributes at the source. In policies, the ARNs of queues of the
// source's account get arnPrefix, so that they name queues of the destination.
func translateAttributes(source map[string]string, skip []string, arnPrefix string) (definition, error) {
	d := definition{attributes: make(map[string]string)}
	sourcePrefix, _ := splitARN(source["QueueArn"])
	if sourcePrefix == "" {
		return d, fmt.Errorf("the source returns the invalid QueueArn %q", source["QueueArn"])
	}
	for name, value := range source {
		if value != "" && slices.Contains(Copied, name) && !slices.Contains(skip, name) {
			d.attributes[name] = strings.ReplaceAll(value, `"`+sourcePrefix, `"`+arnPrefix)
		}
	}
	if source[fifoAttribute] == "true" {
		d.attributes[fifoAttribute] = "true"
	}
	if d.attributes["KmsMasterKeyId"] != "" {
		delete(d.attributes, "SqsManagedSseEnabled") // a request may name only one kind of encryption
	}
	text := d.attributes["RedrivePolicy"]
	if text == "" {
		return d, nil
	}
	var policy redrivePolicy
	if json.Unmarshal([]byte(text), &policy) != nil || !strings.HasPrefix(policy.Target, arnPrefix) {
		return d, fmt.Errorf("RedrivePolicy does not name a queue of the same account and region: %q", source["RedrivePolicy"])
	}
	_, d.deadLetterQueue = splitARN(policy.Target)
	normalized, err := json.Marshal(policy)
	d.attributes["RedrivePolicy"] = string(normalized)
	return d, err
}

// differences describes each attribute and tag of d that an existing queue lacks or has with another value.
func (d definition) differences(attributes, tags map[string]string) (found []string) {
	for _, name := range slices.Sorted(maps.Keys(d.attributes)) {
		if want, have := d.attributes[name], attributes[name]; !equalValues(want, have) {
			found = append(found, fmt.Sprintf("%s is %s instead of %s", name, cmp.Or(have, "not set"), want))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(d.tags)) {
		if have, ok := tags[key]; !ok || have != d.tags[key] {
			found = append(found, fmt.Sprintf("%s lacks %q with the value %q", tagsName, key, d.tags[key]))
		}
	}
	return found
}

// equalValues compares two values of an attribute. In a policy, white space and the order of members do not matter.
func equalValues(a, b string) bool {
	var x, y any
	return a == b || json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}
