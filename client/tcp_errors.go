package client

import (
	"errors"

	"github.com/opencmq/cmq/client/internal/link"
	"github.com/opencmq/cmq/client/internal/wire"
)

// This file turns the failures of the TCP protocol into the errors that HTTP gives too.

// outcome returns the error of an attempt: err from package link, converted, or the error in the response.
func (t *tcpCarrier) outcome(action string, conn *link.Conn, call *link.Call, err error) error {
	if err != nil {
		t.routes.noteFailure(isPublish(call.Request.Cmd), call.Request.Name)
		return t.failure(action, err)
	}
	if r := call.Answer.Result; r != 0 {
		refused := refusal(action, r, call.Answer.Error).withCause(call.Answer.Cause)
		t.c.keys.noteRefusal(conn.SecretID, refused)
		if otherSiteMayServe(refused) {
			t.routes.detours.Refused(call.Request.Name, t.pool.Target(conn.Addr()))
		}
		return refused
	}
	return nil
}

func isPublish(cmd wire.Cmd) bool { return cmd == wire.Publish || cmd == wire.BatchPublish }

// failure converts an error of package link to an error of this package.
func (t *tcpCarrier) failure(action string, err error) error {
	var (
		refused *link.Refused
		broken  *link.Error
		missing *CredentialsError
	)
	switch {
	case errors.As(err, &missing):
		return missing
	case errors.As(err, &refused):
		err = refusal(action, refused.Code, refused.Text).withCause(refused.Cause)
		t.c.keys.noteRefusal(refused.SecretID, err)
	case errors.As(err, &broken):
		cause := broken.Err
		if errors.Is(cause, link.ErrClosed) {
			cause = ErrClosed
		}
		if known := (tlsDiagnosis{t.c.settings.tls}).explain(cause); known != nil {
			return &TransportError{Endpoint: t.url(broken.Addr), Action: action, Err: known}
		}
		return &TransportError{Endpoint: t.url(broken.Addr), Action: action, Sent: broken.Sent, Err: cause}
	}
	return err
}

// refusal creates an *Error from the result of a TCP command, which is the module code.
func refusal(action string, module int32, text string) *Error {
	return &Error{Code: codeOf(module), Module: int(module), Message: text, Action: action}
}

// codeOf returns the code that the HTTP protocol pairs with a module code, or 0 if it is unknown. TCP responses have
// only the module code.
func codeOf(module int32) int {
	switch module {
	case 10000, 10010, 10020, 10110, 10120, 10350, 10360, 10370, 10380, 10390, 10430, 10461, 10590, 10691, 10692,
		10700, 10720, 11430, 11440, 11450, 11480, 11600:
		return 4000
	case 10030, 10031, 10032, 10080, 10270, 11200:
		return 4100
	case 10230:
		return 4400
	case 10240:
		return 4410
	case 10250, 11460, 11470:
		return 4420
	case 10260:
		return 4430
	case 10100, 10600:
		return 4440
	case 10300:
		return 4470
	case 10460:
		return 4480
	case 10770, 10780, 10790, 10920:
		return 4490
	case 10050, 10090, 10130, 10140, 10810, 10840, 10850, 10970, 11350, 11360:
		return codeServerFailed
	case 10150, 10820, 10980:
		return 6010
	case 10290, 10830, 10990:
		return 6020
	case 10650, 10730:
		return 6030
	case 10750, 10760:
		return 6040
	case 10690:
		return 6070
	case 10800:
		return 6080
	case 10200:
		return 7000
	}
	return 0
}
