package cmqhttp

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// peekMessage returns messages without changing their state. It is an extension.
func (c *call) peekMessage() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	return c.peek(queue, func(ask *api.Peek) (*api.Reply, error) { return c.startAndWait(queue, ask) })
}

// peek reads the parameters of a peek, executes it with do, and writes the response.
func (c *call) peek(queue frontend.Target, do func(*api.Peek) (*api.Reply, error)) error {
	l := &c.server.config.Limits
	limit, err := c.integerOr("numOfMsg", api.Range{Min: 1, Max: int64(l.BatchEntries)}, int64(l.BatchEntries))
	if err != nil {
		return err
	}
	wideLimit, err := c.wideReceiveLimit()
	if err != nil {
		return err
	}
	body, err := c.integerOr("maxBodySize", api.Range{Min: 0, Max: l.MaxMsgSize.Max}, l.MaxMsgSize.Max)
	if err != nil {
		return err
	}
	ask, err := c.readPeek()
	if err != nil {
		return err
	}
	if err := c.readListing(&ask); err != nil {
		return err
	}
	reply, err := c.Peek(queue, cmp.Or(wideLimit, int(limit)), func(batch int) (*api.Reply, error) {
		ask.Max = batch
		return do(new(ask))
	})
	if err != nil {
		return err
	}
	peeked, err := api.ReadPayload[api.PeekResult](reply.Payload)
	if err != nil {
		return err
	}
	c.envelope(nil)
	for i := range jsonArray(c, "msgInfoList", reply.Messages) {
		c.appendPeeked(queue, &reply.Messages[i], &peeked.Messages[i], int(body))
	}
	if ask.Searches() {
		c.number("searchedMsgNum", int64(peeked.Searched))
	}
	c.flagIfSet("filtersAccepted", ask.UsesDeadLetterTools())
	if peeked.Next != nil {
		c.position("nextPosition", *peeked.Next)
	}
	if peeked.Checkpoint != "" {
		c.text("checkpoint", string(peeked.Checkpoint))
	}
	c.flagIfSet("mayOmitDueMessages", peeked.MayOmit)
	return nil
}

// readListing reads the parameters that only a peek has, and not the actions that select messages in the same way.
func (c *call) readListing(ask *api.Peek) error {
	skipDeleted, err := c.boolean("skipDeleted")
	if err != nil {
		return err
	}
	ask.SkipDeleted = skipDeleted != nil && *skipDeleted
	checkpoint, err := c.find("checkpoint")
	ask.Checkpoint = api.Checkpoint(checkpoint)
	if ask.Checkpoint != "" && !ask.Checkpoint.Valid() {
		return api.ErrParameterRange("checkpoint")
	}
	return err
}

// readPeek reads the filter, state, direction and start position of a peek.
func (c *call) readPeek() (ask api.Peek, err error) {
	if ask, err = c.readMessageFilter(); err != nil {
		return ask, err
	}
	ask.GroupID, err = c.groupFilter()
	if err != nil {
		return ask, err
	}
	state, err := c.find("state")
	if err != nil {
		return ask, err
	}
	newest, err := c.boolean("newestFirst")
	if err != nil {
		return ask, err
	}
	ask.From, err = c.optionalPosition()
	if err != nil {
		return ask, err
	}
	ask.Back, ask.State = newest != nil && *newest, api.StateReady
	if state != nil {
		ask.State = api.State(state)
	}
	if !ask.State.Valid() {
		return ask, api.ErrParameterRange("state")
	}
	return ask, nil
}

// optionalPosition reads the parameter position. It returns nil if the parameter is absent or empty.
func (c *call) optionalPosition() (*api.Position, error) {
	text, err := c.find("position")
	if len(text) == 0 {
		return nil, err
	}
	at := new(api.Position)
	if at.UnmarshalText(text) != nil {
		return nil, api.ErrParameterRange("position")
	}
	return at, nil
}

// unwrapParameter sets api.Peek.Unwrap. A server without this extension takes the name for an entry of a list, and
// refuses the request instead of selecting other messages.
const unwrapParameter = "searchWord.unwrap"

// readMessageFilter reads the conditions that select messages, regardless of their state and position.
func (c *call) readMessageFilter() (ask api.Peek, err error) {
	unwrap, err := c.boolean(unwrapParameter)
	if err != nil {
		return ask, err
	}
	if unwrap != nil {
		ask.Unwrap = *unwrap
		all := c.params // find would refuse the parameter too
		c.params = slices.DeleteFunc(slices.Clone(all), func(p auth.Param) bool { return string(p.Name) == unwrapParameter })
		defer func() { c.params = all }()
	}
	texts := make(map[string][]byte)
	for _, name := range []string{"searchWord", "jsonPath", "jsonValue", "headerName", "headerValue"} {
		texts[name], err = c.find(name)
		if err != nil {
			return ask, err
		}
	}
	if word := texts["searchWord"]; word != nil && len(word) == 0 { // an empty text would match every message, which is never intended
		return ask, api.ErrParameterRange("searchWord")
	}
	ask.Since, err = c.unixMillis("startEnqueueTime")
	if err != nil {
		return ask, err
	}
	ask.Until, err = c.unixMillis("endEnqueueTime")
	if err != nil {
		return ask, err
	}
	if end, _ := c.find("endEnqueueTime"); end != nil {
		ask.Until = max(ask.Until, 1) // 0 would mean no limit; 1 matches nothing, since no message is that old
	}
	ask.ID, err = c.optionalMsgID()
	if err != nil {
		return ask, err
	}
	ask.Copies = append(c.copiesIn("msgId"), c.copiesIn("msgIds")...)
	ask.IDs, err = c.msgIDList()
	if err != nil {
		return ask, err
	}
	ask.Dead, err = c.readDeadLetterFilter()
	if err != nil {
		return ask, err
	}
	ask.Word, ask.JSON = texts["searchWord"], api.JSONPath(texts["jsonPath"])
	if refusal := ask.CheckSize(); refusal != nil { // before the path is parsed; the Backend checks all texts together
		return ask, refusal
	}
	if texts["jsonPath"] != nil && !ask.JSON.Valid() {
		return ask, api.ErrParameterRange("jsonPath")
	}
	if value := texts["jsonValue"]; value != nil {
		if ask.JSON == "" {
			return ask, api.ErrParameterMissing("jsonPath")
		}
		ask.Value = new(string(value))
	}
	ask.Header = string(texts["headerName"])
	if texts["headerName"] != nil && ask.Header == "" {
		return ask, api.ErrParameterRange("headerName")
	}
	if value := texts["headerValue"]; value != nil {
		if ask.Header == "" {
			return ask, api.ErrParameterMissing("headerName")
		}
		ask.HeaderValue = new(string(value))
	}
	return ask, nil
}

// unixMillis reads an optional time in Unix seconds and returns it in milliseconds, or 0 if it is missing.
func (c *call) unixMillis(name string) (int64, error) {
	seconds, _, err := c.decimal(name)
	return min(max(seconds, 0), maxUnixTime) * 1000, err
}

// appendPeeked writes a message with up to limit bytes of its body.
func (c *call) appendPeeked(queue frontend.Target, m *api.Message, details *api.PeekedMessage, limit int) {
	c.out = append(c.out, `{"state":`...)
	c.out = appendString(c.out, string(details.State))
	c.flagIfSet("waitsForRetry", details.Retrying)
	c.flagIfSet("mayMove", details.MayMove)
	if details.Failure.IsFailure() {
		c.text("failureReason", details.Failure.String())
	}
	if details.Cause != "" {
		c.text("deadLetterReason", string(details.Cause))
	}
	if details.Why != "" {
		c.text("deadLetterError", details.Why)
	}
	c.position("position", details.At)
	c.number("msgSize", int64(len(m.Body)))
	m.Body = truncateBody(m.Body, limit)
	c.out = append(c.out, ',')
	c.appendMessage(m)
	if m.Source != nil {
		c.sourceName(c.backend().SourceName(queue, m.Source.Queue))
	}
	c.out = append(c.out, '}')
}

func (c *call) position(name string, p api.Position) {
	text, _ := p.MarshalText()
	c.text(name, string(text))
}

// truncateBody returns at most limit bytes of a body. It cuts a UTF-8 text at a character boundary.
func truncateBody(body []byte, limit int) []byte {
	if len(body) <= limit {
		return body
	}
	end := limit
	for end > 0 && end > limit-utf8.UTFMax && !utf8.RuneStart(body[end]) {
		end--
	}
	if utf8.Valid(body[:end]) {
		return body[:end]
	}
	return body[:limit]
}

// copiesIn returns the UUIDs of copies among the message ids in a parameter.
func (c *call) copiesIn(parameter string) []string {
	list, _ := c.find(parameter)
	if bytes.Count(list, []byte(",")) >= api.MaxSelectedIDs { // the parameter's reader refuses it
		return nil
	}
	return api.CopyUUIDs(string(list))
}

// optionalMsgID reads the parameter msgId, which is a number or the UUID that SQS clients see. It returns 0 if the parameter is absent.
func (c *call) optionalMsgID() (api.MsgID, error) {
	number, err := c.integerOr("msgId", api.Range{Min: 1, Max: math.MaxInt64}, 0)
	if text, _ := c.find("msgId"); bytes.ContainsRune(text, '-') {
		if id, ok := api.ParseMsgID(string(text)); ok && id != 0 {
			return id, c.backend().IDSalts().CheckOrigin(string(text))
		}
	}
	return api.MsgID(number), err
}
