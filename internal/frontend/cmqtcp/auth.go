package cmqtcp

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/proxy"
)

// Result codes that the published client recognizes by number. They are not among the API errors of package api.
const (
	resultNotAuthorized = 306 // the client closes the connection and logs in on a new one
	resultAuthorized    = 307 // the client treats it as success

	textNotAuthorized = "connection is not authenticated"
	textAuthorized    = "connection is already authenticated"
)

// maxFailedLogins is the number of consecutive failed logins after which a connection is closed.
const maxFailedLogins = 16

// auth handles command 1020, the login. After a failure the connection stays open and may try again. A connection that has logged in
// may log in again, also with another key.
func (c *conn) auth() error {
	e := &c.envelope
	var v authView
	refused := c.body(fieldAuth, "tcp_auth", &v)
	if missing := v.missing(); refused == nil && missing != "" {
		refused = api.ErrParameterMissing(missing)
	}
	if refused != nil {
		c.respond(refusal(e.seqno, e.cmd, refused))
		return c.loginFailed()
	}
	if c.refreshCaller() && string(v.secretID) == c.caller.Principal.KeyID() {
		c.respond(head{e.seqno, e.cmd, resultAuthorized, textAuthorized, nil})
		return nil
	}
	if stale := c.server.config.KeysStale; stale != nil && stale() {
		c.respond(refusal(e.seqno, e.cmd, api.ErrTryAnotherNode))
		return c.loginFailed()
	}
	principal, refused := c.server.verifier.Connect(v.secretID, v.clientID, v.signature, v.method)
	if refused != nil {
		c.server.config.Audit.RecordAuthFailure(proxy.RemoteAddr(c.net), string(v.secretID), refused)
		c.respond(refusal(e.seqno, e.cmd, refused))
		return c.loginFailed()
	}
	if excess := c.countForAccount(principal.Account()); excess != nil {
		c.wait(excess.Hold)
		c.respond(refusal(e.seqno, e.cmd, excess.Refusal()))
		return c.loginFailed()
	}
	c.caller, c.failedLogins = &frontend.Caller{Principal: principal, RemoteAddr: proxy.RemoteAddr(c.net), Plaintext: frontend.IsPlaintext(c.net), Audit: c.server.config.Audit}, 0
	c.reader.limit = c.server.maxFrame
	c.chargeTo(principal.Account())
	c.server.tracker.markAuthenticated(c)
	c.respond(head{seqno: e.seqno, cmd: e.cmd})
	c.forgetProducer()
	producers := c.server.config.Producers
	c.producer = producers.NewConnID(v.clientID)
	producers.LoggedIn(principal, c.producer, c)
	return nil
}

// RefusePlaintext returns the error response to the first frame of a client that does not use TLS on a node that requires TLS. It
// returns nil if first does not begin with a complete, valid frame.
func RefusePlaintext(first []byte) []byte {
	if len(first) < headerSize {
		return nil
	}
	length, err := frameLength(first, len(first))
	if err != nil {
		return nil
	}
	var e envelope
	if e.parse(first[headerSize:length]) != nil {
		return nil
	}
	h := refusal(e.seqno, e.cmd, api.ErrTLSRequired)
	return h.appendTo(nil, 0)
}

func (c *conn) loginFailed() error {
	c.failedLogins++
	if c.failedLogins >= maxFailedLogins {
		return errTooManyLogins
	}
	return nil
}
