package api

import "strings"

// Limits of the length of names, in bytes (all are ASCII).
const (
	MaxNameLength      = 64 // the published limit of CMQ
	MaxQueueNameLength = 80 // the limit of Amazon SQS
)

// ValidName reports whether name is valid for a topic, a subscription or an agent, and for a queue at every feature level: 1 to 64
// characters, first a letter, then letters, digits, '-' and '_'. The published rule has no '_', but the official clients allow it.
func ValidName[T ~string | ~[]byte](name T) bool {
	return ValidQueueName(name) && len(name) <= MaxNameLength && isLetter(name[0])
}

// ValidQueueName reports whether a queue can have this name: 1 to 80 letters, digits, '-' and '_'. Creating a queue whose name fails
// ValidName needs FeatureSQS.
func ValidQueueName[T ~string | ~[]byte](name T) bool {
	if len(name) == 0 || len(name) > MaxQueueNameLength {
		return false
	}
	for i := range len(name) {
		c := name[i]
		if !isLetter(c) && (c < '0' || c > '9') && c != '-' && c != '_' {
			return false
		}
	}
	return true
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

// FoldName is the form under which a valid name is looked up: names that differ only in case are the same.
func FoldName(name string) string { return strings.ToLower(name) }
