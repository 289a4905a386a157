package awscall

import (
	"net/http"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// MaxBatchEntries is AWS's limit for the entries of a batch.
const MaxBatchEntries = 10

// IsIdentifier reports whether text has 1 to 80 letters, digits, hyphens and underscores. This is the rule for the id of a batch entry,
// for the label of a queue's permission, and for the name of a queue without the suffix of a FIFO queue.
func IsIdentifier(text string) bool { return api.ValidQueueName(text) && !api.HasFIFOSuffix(text) }

// CheckBatch checks the number of entries of a batch, and their ids. The codes of its errors begin with codePrefix.
func CheckBatch(codePrefix string, entries int, id func(i int) string) error {
	errorType := func(shape string) *ErrorType { return &ErrorType{shape, codePrefix + shape, http.StatusBadRequest} }
	switch {
	case entries == 0:
		return errorType("EmptyBatchRequest").With("The batch must have at least one entry.")
	case entries > MaxBatchEntries:
		return errorType("TooManyEntriesInBatchRequest").With("The batch has %d entries. At most %d are allowed.", entries, MaxBatchEntries)
	}
	for i := range entries {
		if !IsIdentifier(id(i)) {
			return errorType("InvalidBatchEntryId").With("The entry id %s is invalid. It must have 1 to %d letters, digits, hyphens or underscores.",
				awswire.Quote(id(i)), api.MaxQueueNameLength)
		}
		for k := range i {
			if id(k) == id(i) {
				return errorType("BatchEntryIdsNotDistinct").With("Two entries have the id %s.", id(i))
			}
		}
	}
	return nil
}
