package cmqhttp

import (
	"bytes"
	"net/http"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// PlainPost is the front end for senders that cannot sign a request. It is asked twice: before all other protocols, and
// about each request that none of them has recognized.
type PlainPost interface {
	// Accepts and Begin are those of httpcall.Protocol.
	Accepts(r *http1.Request) bool
	Begin(peer httpcall.Peer, r *http1.Request, first bool) http1.Call

	// Explains reports whether an unrecognized request has the path or the credentials of a plain POST. Refuse answers
	// such a request, and any POST whose body names no action, because their senders read only the status.
	Explains(r *http1.Request) bool
	Refuse(peer httpcall.Peer, r *http1.Request) http1.Call

	// HasKey reports whether the value of an Authorization header names an access key.
	HasKey(authorization []byte) bool
}

// SetPlainPost must be called before the server gets its first request.
func (s *Server) SetPlainPost(p PlainPost) { s.plain = p }

// isRecognized reports whether a request that has begun was meant for CMQ's API, even if it has failed, or already has
// the status 503.
func (c *call) isRecognized(r *http1.Request) bool {
	switch {
	case c.Caller.Principal != nil, c.panicked, (c.Err == api.ErrTryAnotherNode && c.api3 == nil):
		return true
	case len(r.Body) == 0 && r.Err == nil && isReadinessCheck(r.Path, r.Query, nil):
		return true
	}
	return slices.ContainsFunc(c.params, func(p auth.Param) bool { return string(p.Name) == "SecretId" }) ||
		bytes.HasPrefix(r.Headers.Get("authorization"), []byte("TC3-"))
}

// postsNoAction reports whether a request is a POST with a body in which parsing cannot find an action, except one with
// an escaped or padded name. A body that cannot be read is judged by its type, because CMQ's clients act on the code in
// the response.
func postsNoAction(r *http1.Request) bool {
	action := []byte("Action=")
	switch {
	case r.Method != http.MethodPost, (len(r.Body) == 0 && r.Err == nil), bytes.Contains(r.Query, action):
		return false
	case r.Err == nil && !r.Encoded:
		hasAction := bytes.HasPrefix(r.Body, action) || bytes.Contains(r.Body, []byte("&Action="))
		return isDocument(r.Body) || !hasAction
	}
	contentType := strings.ToLower(string(r.Headers.Get("content-type")))
	if r.Encoded || r.Err == http1.ErrTooLarge { // no retry can succeed
		return contentType != "" && !strings.Contains(contentType, "x-www-form-urlencoded")
	}
	// A CMQ client may retry, and some HTTP libraries label its form as text.
	return strings.Contains(contentType, "json") || strings.Contains(contentType, "xml")
}

// isDocument reports whether a body begins like JSON or XML. No form of CMQ's API does.
func isDocument(body []byte) bool {
	start := bytes.TrimLeft(body, " \t\r\n")
	return len(start) > 0 && strings.IndexByte(`{["<`, start[0]) >= 0
}

// postsUnknownAction reports whether a POST with a body is a valid form, and names none of CMQ's actions. Examples are
// Action=opened and lastAction=paid.
func (c *call) postsUnknownAction(r *http1.Request) bool {
	if r.Method != http.MethodPost || len(r.Body) == 0 || !c.parsed {
		return false
	}
	name, _ := auth.Find(c.params, "Action")
	_, known := frontend.ParseAction(name)
	return !known
}

// postURL returns the target's URL for plain POSTs if the request has withPostUrl, which is an extension.
// name is the stored name of the queue or topic.
func (c *call) postURL(target frontend.Target, name string) (string, error) {
	wanted, err := c.boolean("withPostUrl")
	if err != nil || wanted == nil || !*wanted {
		return "", err
	}
	path := c.backend().PostPath(c.Action == frontend.GetTopicAttributes, target.NameForCaller(name))
	switch {
	case c.server.config.PublicURL != "":
		return c.server.config.PublicURL + path, nil
	case c.server.port.ClientUsesTLS(c.Peer.Conn(), c.headers):
		return "https://" + c.host + path, nil
	}
	return "http://" + c.host + path, nil
}
