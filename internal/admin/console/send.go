package console

import (
	"cmp"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
)

// maxCopies limits how many copies of a message the form can send.
const maxCopies = 1000

// sendResult describes the messages that the form has just sent.
type sendResult struct {
	ID           api.MsgID // of the last copy
	Copies, Took int64
	Duplicate    bool // nothing was stored, and ID is that of the earlier message
}

func (v *pageRequest) sendPage(q *queueHead) error {
	v.Commands, v.Curl = []string{v.sendCommand(q)}, v.curl(frontend.SendMessage, "msgBody=hello", "queueName="+q.Name)
	var data sendResult
	if id, ok := parseID(v.formValue("id")); ok && v.Live {
		data.ID, data.Duplicate = id, v.formValue("duplicate") == "true"
		data.Copies, _ = parseNumber(v.formValue("stored"))
		data.Took, _ = parseNumber(v.formValue("took"))
	}
	return v.renderPage("send", v.t("title.send", q.Name), data)
}

// sendCommand returns the equivalent CLI command. It has placeholders for the body and the headers, because those must not appear in
// the URL of the result page.
func (v *pageRequest) sendCommand(q *queueHead) string {
	command := "cmq send " + q.Name + " BODY"
	if v.formValue("headers") == "true" {
		command += " --header NAME=TEXT"
	}
	if v.formValue("typed") == "true" {
		command += " --attribute NAME:TYPE=VALUE"
	}
	command += v.keyFlags()
	if seconds, ok := parseNumber(v.formValue("delayed")); ok && seconds > 0 {
		command += formatFlags("delay", (time.Duration(seconds) * time.Second).String())
	}
	return command
}

func (v *pageRequest) send(q *queueHead) error {
	body, badBody := v.body()
	headers, err := v.attributes(peekedMessage{}, body)
	keys, badKeys := v.messageKeys()
	if err = cmp.Or(badBody, err, badKeys); err != nil {
		return err
	}
	delay, ok := parseDuration(cmp.Or(v.formValue("delay"), "0"))
	if _, refusal := frontend.ReadDelay(&v.config.Limits, int64(delay/time.Second)); !ok || refusal != nil {
		return v.localizedError("bad.delay", v.durationRangeHint(v.config.Limits.DelaySeconds))
	}
	copies, ok := parseNumber(cmp.Or(v.formValue("copies"), "1"))
	if limit := min(maxCopies, v.config.Limits.RequestBytes/len(body)); !ok || copies < 1 || copies > int64(limit) {
		return v.localizedError("bad.copies", limit)
	}
	if copies > 1 && keys.DedupID != "" {
		return v.localizedError("bad.copiesWithDedup")
	}
	return v.store(q, outgoing{
		body: body, headers: headers.WithKeys(keys), delay: delay, copies: int(copies), newDedupIDs: copies > 1 && q.Attributes.Dedup.ByContent,
	})
}

// outgoing is a message that the console sends.
type outgoing struct {
	body        []byte
	headers     api.PackedAttributes
	delay       time.Duration
	copies      int
	newDedupIDs bool // each copy gets a random deduplication id, so that the queue stores it even if it has seen the same body
}

// headersOfCopy returns the attributes for one copy of the message.
func (m *outgoing) headersOfCopy() api.PackedAttributes {
	if !m.newDedupIDs {
		return m.headers
	}
	keys := m.headers.Keys()
	keys.DedupID = rand.Text()
	return m.headers.WithKeys(keys)
}

// store sends copies of a message in batches. If there are several copies, each batch counts against the account's quotas.
func (v *pageRequest) store(q *queueHead, m outgoing) error {
	body, copies, headerBytes := m.body, m.copies, m.headersOfCopy().Len()
	l, begun := &v.config.Limits, clock.Instant(v.config.Clock)
	var last api.MsgID
	duplicate := false
	size := len(body) + headerBytes
	withinQuota := frontend.WideBytes(l.BatchBytes, v.config.Quotas.ByteRate(v.Account)) / size
	width := max(l.BatchEntries, min(l.ReceiveEntries, cmp.Or(v.config.MaxWide, l.ReceiveEntries), withinQuota))
	for stored := 0; stored < copies; {
		n := min(copies-stored, width, max(1, l.BatchBytes/size))
		call := &api.Send{Bodies: slices.Repeat([][]byte{body}, n), Delay: m.delay}
		for headerBytes > 0 && len(call.Attributes) < n {
			call.Attributes = append(call.Attributes, m.headersOfCopy())
		}
		if copies > 1 {
			if excess := v.config.Quotas.Take(v.Account, n*len(body)); excess != nil {
				return v.localizedError("send.partly", stored, copies, v.errorText(excess.Refusal()))
			}
		}
		reply, err := v.callAndWait(frontend.SendMessage, q.Name, call)
		if n > l.BatchEntries && (errors.Is(err, api.ErrHeapFull) || errors.Is(err, api.ErrDedupFull)) {
			width = l.BatchEntries // the queue may have room for fewer
			continue
		}
		if err != nil && stored > 0 {
			return v.localizedError("send.partly", stored, copies, v.errorText(err))
		} else if err != nil {
			return err
		}
		stored, last = stored+n, reply.IDs[n-1]
		duplicate = reply.Duplicates > 0
	}
	took := max(1, clock.Since(v.config.Clock, begun).Milliseconds())
	v.redirect(string(link("queue/"+q.Name+"/send", "id", last, "stored", copies, "took", took, "first", v.formValue("first"),
		"delayed", int64(m.delay/time.Second), "headers", len(m.headers.HeaderMap()) > 0, "duplicate", duplicate,
		"typed", slices.ContainsFunc(m.headers.Unpack().Typed, func(a api.TypedAttribute) bool { return a.Type != "String" }),
		"group", v.formValue("group"), "priority", v.formValue("priority"))))
	return nil
}

// body returns the message body from the form. An uploaded file is unchanged. In typed text, the CR LF line endings that browsers
// always send become LF.
func (v *pageRequest) body() ([]byte, error) {
	body, _, err := v.uploadOrText()
	return body, cmp.Or(err, v.checkBody(body))
}

// uploadOrText is like body, but does not validate the result.
func (v *pageRequest) uploadOrText() (body []byte, uploaded bool, err error) {
	file, err := v.chosenFile()
	if file == nil {
		return []byte(strings.ReplaceAll(v.r.FormValue("body"), "\r\n", "\n")), false, err
	}
	return file.Content, true, nil
}

func (v *pageRequest) checkBody(body []byte) error {
	err := frontend.CheckBody(&v.config.Limits, body)
	if errors.Is(err, api.ErrBodyEmpty) {
		return v.localizedError("bad.body")
	}
	return err
}

// QueueUUID returns the id that SQS clients see for a message that was sent to a queue.
func (v *pageRequest) QueueUUID(id api.MsgID) string {
	return id.UUID(v.config.Backend.IDSalts().Of(id))
}
