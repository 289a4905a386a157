package console

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// messagePage shows one message with its body and its trace.
type messagePage struct {
	peekedMessage
	Views      []string // the formats in which the body can be shown
	View, Text string
	Exact      string         // Text in Base64, for the button that copies it; empty if the page shows Text unchanged
	Holder     api.CallerInfo // the client that holds the lock; zero if there is none or it is unknown
	Trace      *api.Trace
	NoTrace    string // why there is no trace
}

// requestedMessage returns the message that the URL names, or nil. If the search timed out, next is the position at which to
// continue.
func (v *pageRequest) requestedMessage(name string) (m *peekedMessage, next string, err error) {
	id, ok := v.parseLocalID(v.r.PathValue("id"))
	if !ok {
		return nil, "", nil
	}
	from, _ := v.position() // without a position the search takes longer
	look := api.Peek{ID: id, Copies: api.CopyUUIDs(v.r.PathValue("id")), State: api.StateAll, From: from}
	if source, ok := api.ParseSourceID(v.formValue("from")); ok { // dead letters of other sources can have the same id
		look.Dead = &api.DeadLetterFilter{Source: source}
	}
	f, err := v.scan(name, look, 1, nil)
	if f.Count == 0 {
		return nil, f.Next, err
	}
	return &f.Messages[0], "", nil
}

func (v *pageRequest) message(q *queueHead) error { return v.showMessage(q.Name) }

func (v *pageRequest) subscriptionMessage(t *topicHead) error {
	return v.showMessage(t.SubscriptionPath())
}

// showMessage shows a message of a queue, or of TOPIC/SUBSCRIPTION.
func (v *pageRequest) showMessage(name string) error {
	m, next, err := v.requestedMessage(name)
	if err != nil {
		return err
	}
	if next != "" {
		v.redirect(string(link(pagePath(name)+"/messages", "id", v.r.PathValue("id"), "position", next)))
		return nil
	}
	download := v.formValue("body") != ""
	if m != nil && v.formValue("body") == "record" {
		return v.download(fmt.Sprint("message-", m.ID, ".jsonl"), "application/jsonl", append(api.Payload(newDownloadedMessage(m)), '\n'))
	}
	if m != nil && download {
		return v.download(fmt.Sprint("message-", m.ID), "application/octet-stream", m.Body)
	}
	id := v.r.PathValue("id")
	if m != nil && m.Attributes.IsCopy() {
		id = m.OwnID()
	}
	if _, ok := v.parseLocalID(id); !ok {
		v.showFailure(http.StatusNotFound, "error.noMessage", nil)
		return nil
	}
	trace, err := v.trace(id)
	if m == nil {
		if err == nil && len(trace.Steps) > 0 && v.Live && !download {
			return v.redirectDone("elsewhere", "trace", "id", v.r.PathValue("id"))
		}
		v.showFailure(http.StatusNotFound, "error.noMessage", nil)
		return nil
	}
	data := &messagePage{peekedMessage: *m, Trace: trace}
	if err != nil {
		data.NoTrace = v.errorText(err)
	}
	if m.State == api.StateLocked && !m.Retrying && !isSubscription(name) {
		data.Holder, _ = v.lastReceiver(m)
	}
	data.Views, data.View, data.Text = messageAs(m.Body, v.formValue("view"))
	if escapeControls(data.Text) != data.Text && utf8.ValidString(data.Text) {
		data.Exact = base64.StdEncoding.EncodeToString([]byte(data.Text))
	}
	if isSubscription(name) {
		v.Commands = []string{fmt.Sprintf("cmq subscription peek %s --id %s -o json", name, m.OwnID()), "cmq trace " + m.OwnID()}
		return v.renderPage("subscription-message", v.t("title.message", m.OwnID()), data)
	}
	v.Commands = []string{fmt.Sprintf("cmq queue peek %s --id %s -o json", name, m.OwnID()), "cmq trace " + m.OwnID()}
	v.Curl = v.curl(frontend.PeekMessage, fmt.Sprint("msgId=", id), "queueName="+name)
	return v.renderPage("message", v.t("title.message", m.OwnID()), data)
}

// messageAs is like bodyAs, but the default view of an SNS envelope is the published message.
func messageAs(body []byte, wanted string) (views []string, view, text string) {
	views, view, text = bodyAs(body, wanted)
	e := api.OpenEnvelope(body)
	if e == nil {
		return views, view, text
	}
	if wanted == "" || wanted == "published" {
		view, text = "published", indentedBody(e.Message)
	}
	return slices.Insert(views, 0, "published"), view, text
}

// maxIndentedBytes limits the size of a body after indenting it as JSON. With deep nesting, that size grows quadratically.
const maxIndentedBytes = 8 << 20

// bodyAs formats a body in the wanted view, or as raw text if that view is not available. If no view is wanted, JSON is indented;
// its numbers and the order of its members stay as they were sent. bodyAs also returns the available views and the view used.
func bodyAs(body []byte, wanted string) (views []string, view, text string) {
	views = []string{"raw", "hex", "base64"}
	var indented bytes.Buffer
	if indentedSize(body) <= maxIndentedBytes && json.Indent(&indented, body, "", "  ") == nil {
		views = slices.Insert(views, 1, "json")
		if wanted == "json" || wanted == "" {
			return views, "json", unescapeJSON(indented.String())
		}
	}
	switch wanted {
	case "hex":
		return views, wanted, hex.Dump(body)
	case "base64":
		return views, wanted, base64.StdEncoding.EncodeToString(body)
	}
	return views, "raw", string(body)
}

// indentedBody returns a body in its default view.
func indentedBody(body []byte) string {
	_, _, text := bodyAs(body, "")
	return text
}

// indentedSize estimates the length of JSON after indenting.
func indentedSize(body []byte) int64 {
	total, depth, quoted := int64(len(body)), int64(0), false
	for i := 0; i < len(body); i++ {
		switch c := body[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
			total += 4 * depth // the indentation of the opening and the closing line
		case c == ']' || c == '}':
			depth = max(0, depth-1)
		case c == ',':
			total += 2 * depth
		}
	}
	return total
}

// resend sends a copy of the message in the same group. The copy never has the original's deduplication id, because the queue would
// discard it as a duplicate. A message from a topic or another queue may have keys that this queue refuses in a send; the copy lacks them.
func (v *pageRequest) resend(q *queueHead) error {
	m, _, err := v.requestedMessage(q.Name)
	if m == nil {
		return cmp.Or(err, v.localizedError("error.noMessage"))
	}
	if m.Source != nil { // a copy in the dead-letter queue would have no source, so no redrive could return it
		v.redirect(string(link(m.Path()+"/edit", "position", m.Position(), "from", m.SourceID)))
		return nil
	}
	if early := m.State == api.StatePrepared || m.State == api.StateDelayed; early && !v.confirmed(&confirmation{
		Title: v.t("title.message", m.OwnID()) + " · " + v.t("message.resend"), Button: v.t("message.resend"),
		Says: []string{v.t("copyOf." + string(m.State))}, Messages: []peekedMessage{*m},
		Why: v.Denied("SendMessage", q.Name), Command: "cmq send " + q.Name + " BODY",
	}) {
		return nil
	}
	keys, a := m.Keys(), &q.Attributes
	deduplicates := a.Dedup.Window > 0 || q.Hidden && keys.DedupID != ""
	keys.DedupID = ""
	if a.CheckMessage(keys, 0) != nil {
		keys.Priority = api.PriorityNormal
	}
	return v.store(q, outgoing{body: m.Body, headers: m.Attributes.WithKeys(keys), copies: 1, newDedupIDs: deduplicates})
}

var jsonEscapes = regexp.MustCompile(`(?:\\u[0-9a-fA-F]{4})+|\\.`)

// unescapeJSON replaces the \u escapes of printable characters in JSON with those characters.
func unescapeJSON(text string) string {
	needsEscape := func(r rune) bool {
		return r == '"' || r == '\\' || r == unicode.ReplacementChar || !unicode.IsGraphic(r)
	}
	return jsonEscapes.ReplaceAllStringFunc(text, func(escape string) string {
		var plain string
		if json.Unmarshal([]byte(`"`+escape+`"`), &plain) != nil || strings.ContainsFunc(plain, needsEscape) {
			return escape
		}
		return plain
	})
}
