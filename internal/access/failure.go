package access

import (
	"errors"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/quota"
)

// Refusal gives the error of the catalogue that tells a client about err, which a Backend returned for the
// action. internal reports that it was not the client's fault, so that the server's log should have it.
//
// A server with too much to do answers 4420 "qps throttling", which tells clients to come again; one that cannot reach whoever could
// do it answers ErrElsewhere, for which a door has more to say.
func Refusal(action Action, err error) (refusal *cmq.Error, internal bool) {
	if errors.As(err, &refusal) {
		return refusal, false
	}
	switch {
	case errors.Is(err, cmq.ErrNoContact):
		return cmq.ErrElsewhere, false
	case errors.Is(err, cmq.ErrBusy):
		return cmq.ErrThrottled, false
	}
	return actions[action].failure, true
}

// OverQuota is the refusal of a request that exceeds a quota.
func OverQuota(e *quota.Excess) *cmq.Error {
	return &cmq.Error{Code: cmq.ErrThrottled.Code, Module: cmq.ErrThrottled.Module, Text: cmq.ErrThrottled.Text + ": " + e.Error()}
}
