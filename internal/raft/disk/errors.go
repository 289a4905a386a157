package disk

import (
	"errors"
	"syscall"

	"github.com/opencmq/cmq/internal/store/segment"
)

// ErrStop ends a background job early: the host is stopping, the job's files are about to be replaced, or sends wait.
var ErrStop = errors.New("a background task of the replica was stopped, " +
	"because the replica is stopping or its files are being replaced")

// IsResourceExhausted reports whether an error is temporary and the operation had no effect: the disk was full or
// read-only, or no file handles were left.
func IsResourceExhausted(err error) bool {
	if errors.Is(err, segment.ErrFailed) {
		return false
	}
	temporary := []error{
		segment.ErrNoSpace, syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.EROFS,
	}
	for _, e := range temporary {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// IsFull reports whether the error means that the disk or the quota is full.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
