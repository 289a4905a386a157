package api

import "strings"

// Limits of the length of names, in bytes (all are ASCII).
const (
	MaxNameLength      = 64  // the published limit of CMQ
	MaxQueueNameLength = 80  // the limit of Amazon SQS
	MaxTopicNameLength = 256 // the limit of Amazon SNS
)

// ValidName reports whether name is valid for a subscription or an agent, and for a queue or a topic at every feature level: 1 to 64
// characters, first a letter, then letters, digits, '-' and '_'. The published rule has no '_', but the official clients allow it.
func ValidName[T ~string | ~[]byte](name T) bool {
	return len(name) <= MaxNameLength && isWord(name) && isLetter(name[0])
}

// ValidQueueName reports whether a queue can have this name: letters, digits, '-' and '_', optionally followed by FIFOSuffix, and
// 1 to 80 characters in all.
func ValidQueueName[T ~string | ~[]byte](name T) bool {
	return len(name) <= MaxQueueNameLength && ValidTopicName(name)
}

// ValidTopicName is like ValidQueueName, but allows 256 characters.
func ValidTopicName[T ~string | ~[]byte](name T) bool {
	base := name
	if HasFIFOSuffix(name) {
		base = name[:len(name)-len(FIFOSuffix)]
	}
	return len(name) <= MaxTopicNameLength && isWord(base)
}

// FIFOSuffix ends the name of each FIFO queue or topic that an AWS client creates. Other queues and topics cannot have such a name.
const FIFOSuffix = ".fifo"

// HasFIFOSuffix reports whether name ends with FIFOSuffix. Like every comparison of names, it ignores case.
func HasFIFOSuffix[T ~string | ~[]byte](name T) bool {
	at := len(name) - len(FIFOSuffix)
	return at >= 0 && name[at] == '.' && strings.EqualFold(string(name[at:]), FIFOSuffix)
}

// isWord reports whether name consists of one or more letters, digits, '-' and '_'.
func isWord[T ~string | ~[]byte](name T) bool {
	if len(name) == 0 {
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
