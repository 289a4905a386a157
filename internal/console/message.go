package console

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// states are those of messages that the browser of messages offers, as the API names them.
var states = []cmq.State{cmq.StateReady, cmq.StateLocked, cmq.StateDelayed, cmq.StateDead, cmq.StateDeleted, cmq.StatePrepared, cmq.StateAll}

// seen is a message that was looked at, and how it stands.
type seen struct {
	cmq.Message
	cmq.Sight
}

// Position is that of the message, for addresses.
func (s seen) Position() string { return positionText(&s.At) }

func positionText(p *cmq.Position) string {
	if p == nil {
		return ""
	}
	text, _ := p.MarshalText()
	return string(text)
}

// messageList is the browser of messages.
type messageList struct {
	queueHead
	States   []cmq.State
	Asked    asked
	Messages []seen
	Next     string // position of the next page; empty: this is the last
	Searched int    // messages that were looked at, if something is searched
	Bad      string // what is wrong with the question
}

// asked is what is looked for, as it stands in the address.
type asked struct {
	State, ID, Search, JSON, Header, Since, Position string
	Tail                                             bool
}

// searchTime is how long one page may look for messages: then it says how far it has come.
const searchTime = 3 * time.Second

func (v *visit) messages() {
	head, ok := v.head("messages")
	if !ok {
		return
	}
	a := asked{State: v.r.FormValue("state"), ID: v.r.FormValue("id"), Search: v.r.FormValue("search"), JSON: v.r.FormValue("json"),
		Header: v.r.FormValue("header"), Since: v.r.FormValue("since"), Position: v.r.FormValue("position"), Tail: v.r.FormValue("tail") != ""}
	data := &messageList{queueHead: head, States: states, Asked: a}
	look, bad := v.peekFor(&a)
	data.Bad = bad
	v.Commands = []string{peekCommand(head.Name, &a)}
	for begun := time.Now(); bad == "" && len(data.Messages) < pageSize && time.Since(begun) < searchTime; {
		look.Max = min(v.config.Limits.BatchEntries, pageSize-len(data.Messages))
		reply, err := v.ask(access.PeekMessage, head.Name, look)
		if err != nil {
			v.refuse(err)
			return
		}
		then, err := cmq.ReadPayload[cmq.Peeked](reply.Payload)
		if err != nil {
			v.refuse(err)
			return
		}
		for i := range reply.Messages {
			data.Messages = append(data.Messages, seen{reply.Messages[i], then.Each[i]})
		}
		if look.Searches() {
			data.Searched += then.Searched
		}
		look.From, data.Next = then.Next, positionText(then.Next)
		if then.Next == nil {
			break
		}
	}
	v.show(http.StatusOK, "messages", v.t("title.messages", head.Name), data)
}

// peekFor reads which messages are asked for; bad says what makes no sense.
func (v *visit) peekFor(a *asked) (look *cmq.Peek, bad string) {
	look = &cmq.Peek{State: cmq.State(a.State), Back: a.Tail, Word: []byte(a.Search)}
	if a.ID != "" {
		id, err := strconv.ParseUint(strings.TrimSpace(a.ID), 10, 63)
		if err != nil || id == 0 {
			return look, v.t("bad.id")
		}
		look.ID = cmq.MsgID(id)
	}
	if path, value, given := strings.Cut(a.JSON, "="); a.JSON != "" {
		if look.JSON = cmq.JSONPath(path); !look.JSON.Valid() {
			return look, v.t("bad.json")
		}
		if given {
			look.Value = &value
		}
	}
	if name, value, given := strings.Cut(a.Header, "="); a.Header != "" {
		if look.Header = name; name == "" {
			return look, v.t("bad.header")
		}
		if given {
			look.HeaderValue = &value
		}
	}
	if a.Since != "" {
		back, ok := parseSpan(a.Since)
		if !ok {
			return look, v.t("bad.span")
		}
		look.Since = time.Now().Add(-back).UnixMilli()
	}
	if a.Position != "" {
		look.From = new(cmq.Position)
		if look.From.UnmarshalText([]byte(a.Position)) != nil {
			return look, v.t("bad.position")
		}
	}
	if !look.State.Known() {
		if look.State = cmq.StateReady; look.Searches() { // who looks for an order does not know that somebody works on it
			look.State = cmq.StateAll
		}
	}
	return look, ""
}

func peekCommand(queue string, a *asked) string {
	command := "cmq queue peek " + quote(queue)
	for _, flag := range [][2]string{{"state", a.State}, {"id", a.ID}, {"search", a.Search}, {"json-path", a.JSON}, {"header", a.Header}, {"since", a.Since}, {"position", a.Position}} {
		if flag[1] != "" {
			command += " --" + flag[0] + " " + quote(flag[1])
		}
	}
	if a.Tail {
		command += " --tail"
	}
	return command
}

// messagePage is one message, with all of its body.
type messagePage struct {
	queueHead
	Message seen
	Text    string
	Pretty  string // the body in lines, if it is JSON
	Heads   [][2]string
	Died    string // name of the queue in which it did; empty: it did not, or the queue is not known any more
}

// find gives the message that the address names; the position makes that quick.
func (v *visit) find(queue string) (*seen, error) {
	id, err := strconv.ParseUint(v.r.PathValue("id"), 10, 63)
	look := &cmq.Peek{Max: 1, ID: cmq.MsgID(id), State: cmq.StateAll}
	if at := v.r.FormValue("position"); at != "" {
		if look.From = new(cmq.Position); look.From.UnmarshalText([]byte(at)) != nil {
			look.From = nil
		}
	}
	for begun := time.Now(); err == nil && id != 0 && time.Since(begun) < callTime; {
		reply, err := v.ask(access.PeekMessage, queue, look)
		if err != nil {
			return nil, err
		}
		then, err := cmq.ReadPayload[cmq.Peeked](reply.Payload)
		if err != nil {
			return nil, err
		}
		if len(reply.Messages) > 0 {
			return &seen{reply.Messages[0], then.Each[0]}, nil
		}
		if look.From = then.Next; look.From == nil {
			break
		}
	}
	return nil, nil
}

func (v *visit) message() {
	head, ok := v.head("messages")
	if !ok {
		return
	}
	m, err := v.find(head.Name)
	switch {
	case err != nil:
		v.refuse(err)
		return
	case m == nil:
		v.fail(http.StatusNotFound, "error.noMessage", nil)
		return
	case v.r.FormValue("body") != "":
		v.w.Header().Set("Content-Type", "application/octet-stream")
		v.w.Header().Set("Content-Disposition", "attachment; filename=message-"+strconv.FormatUint(uint64(m.ID), 10))
		_, _ = v.w.Write(m.Body) // the reader may have gone
		return
	}
	data := &messagePage{queueHead: head, Message: *m, Text: string(m.Body)}
	var lines bytes.Buffer
	if b := bytes.TrimSpace(m.Body); len(b) > 0 && (b[0] == '{' || b[0] == '[') && json.Indent(&lines, b, "", "  ") == nil && lines.String() != data.Text {
		data.Pretty = lines.String()
	}
	if m.Source != nil {
		ctx, cancel := v.ctx()
		defer cancel()
		for _, q := range v.sources(ctx, head.Name) {
			if q.ID == m.Source.Queue {
				data.Died = q.Name
			}
		}
	}
	all := cmq.HeaderMap(m.Headers)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		data.Heads = append(data.Heads, [2]string{name, all[name]})
	}
	v.Commands = []string{"cmq queue peek " + quote(head.Name) + " --id " + strconv.FormatUint(uint64(m.ID), 10) + " -o json"}
	v.show(http.StatusOK, "message", v.t("title.message", m.ID), data)
}

// sendForm is a message that is to be sent.
type sendForm struct {
	queueHead
	Body, Delay, Header string
	Why                 string // the visitor may not; empty: he may
	Bad                 string
	ID, Took            string // of the one before
}

func (v *visit) sendPage() {
	head, ok := v.head("send")
	if !ok {
		return
	}
	v.showSend(http.StatusOK, &sendForm{queueHead: head, ID: onlyDigits(v.r.FormValue("id")), Took: onlyDigits(v.r.FormValue("took"))})
}

func (v *visit) showSend(status int, f *sendForm) {
	f.Why = v.may(access.SendMessage, f.Name)
	v.Commands = []string{"cmq send " + quote(f.Name) + " 'Hello, world'"}
	v.show(status, "send", v.t("title.send", f.Name), f)
}

func (v *visit) send() {
	head, ok := v.head("send")
	if !ok {
		return
	}
	f := &sendForm{queueHead: head, Delay: v.r.FormValue("delay"), Header: v.r.FormValue("header")}
	body := v.body()
	f.Body = string(body)
	delay, ok := parseSpan(f.Delay)
	call := &cmq.Send{Bodies: [][]byte{body}, Delay: delay}
	headers, refusal := readHeaders(f.Header)
	if refusal == nil {
		refusal = v.checkBody(body)
	}
	switch {
	case f.Delay != "" && !ok, !v.config.Limits.DelaySeconds.Holds(int64(delay / time.Second)):
		f.Bad = v.t("bad.span")
	case refusal != nil:
		f.Bad = refusal.Text
	}
	if headers != nil {
		call.Headers = [][]byte{headers}
	}
	if f.Bad != "" {
		v.showSend(http.StatusBadRequest, f)
		return
	}
	begun := time.Now()
	reply, err := v.ask(access.SendMessage, head.Name, call)
	if err != nil {
		f.Bad = saying(err)
		v.showSend(http.StatusConflict, f)
		return
	}
	v.leave(string(link("queue/"+head.Name+"/send", "done", "sent", "id", reply.IDs[0], "took", max(1, time.Since(begun).Milliseconds()))))
}

// readHeaders reads lines of "name: text", as people write headers.
func readHeaders(text string) ([]byte, *cmq.Error) {
	all := map[string]string{}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		name, value, _ := strings.Cut(line, ":")
		all[strings.TrimSpace(name)] = strings.TrimSpace(value)
	}
	return cmq.ReadHeaders(cmq.Payload(all))
}

// parseSpan reads a time such as 90s, 15m, 2h or 7d; a number alone is of seconds.
func parseSpan(text string) (time.Duration, bool) {
	text = strings.TrimSpace(text)
	unit := time.Second
	if n := len(text); n > 0 {
		if u := map[byte]time.Duration{'s': time.Second, 'm': time.Minute, 'h': time.Hour, 'd': 24 * time.Hour}[text[n-1]]; u != 0 {
			text, unit = strings.TrimSpace(text[:n-1]), u
		}
	}
	number, err := strconv.ParseUint(text, 10, 32)
	return time.Duration(number) * unit, err == nil && number < 1<<31
}

// onlyDigits gives a number that came in an address.
func onlyDigits(text string) string {
	if _, err := strconv.ParseUint(text, 10, 64); err != nil {
		return ""
	}
	return text
}

// ask puts a call to a queue or topic and waits for the reply.
func (v *visit) ask(do access.Action, name string, call cmq.Call) (*cmq.Reply, error) {
	to, err := v.target(do, name, "")
	if err != nil {
		return nil, err
	}
	ctx, cancel := v.ctx()
	defer cancel()
	return cmq.Await(ctx, func(done func(*cmq.Reply, error)) cmq.Pending { return v.config.Backend.Start(to, call, done) })
}

// body is the message of a form. Forms end lines with CR LF, whoever wrote them.
func (v *visit) body() []byte { return []byte(strings.ReplaceAll(v.r.FormValue("body"), "\r\n", "\n")) }

// checkBody checks what holds for every queue and topic, as the API does.
func (v *visit) checkBody(body []byte) *cmq.Error {
	switch {
	case len(body) == 0:
		return cmq.ErrBodyEmpty
	case int64(len(body)) > v.config.Limits.MaxMsgSize.Max:
		return cmq.ErrMsgSize
	}
	return nil
}
