package cmqhttp

import (
	"bytes"
	"encoding/binary"
	"math"
	"net/http"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
	"github.com/opencmq/cmq/internal/frontend/pulled"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// This file has the extensions with which an HTTP request carries what a wide TCP request carries. A server announces
// them to cmq's SDK with wideHeader.
//
//   - With wide=true, a batch may have Limits.ReceiveEntries messages or handles; see frontend.ErrTooWide.
//   - With the content type packedType, parameters need no escaping, and there may be enough for such a batch.
//   - With wideNumOfMsg, a batch receive returns that many messages, in the encoding of the TCP protocol.
//     A peek returns that many as JSON.
//
// A packed body begins like a form, so that other servers recognize it, and refuse it at the invalid escape:
//
//	form  "&%&"  n × (uvarint length, name, uvarint length, value)
//
// The signature covers all parameters, in the same way as those of a form.
const (
	packedType      = "application/x-cmq-packed"
	packedSeparator = "&%&"

	wideHeader   = "Cmq-Wide: 1\r\n"
	pulledHeader = "Content-Type: application/x-protobuf\r\n" + wideHeader
)

// parametersPerEntry is the most parameters that one message of a batch has: its body, its delay and its fields.
const parametersPerEntry = 2 + len(frontend.FieldLists{})

// parseBody appends the parameters of a POST's body to c.params.
func (c *call) parseBody() (err error) {
	limits := &c.server.config.Limits
	form := c.body
	var packed []byte
	if c.isPacked() {
		form, packed, _ = bytes.Cut(c.body, []byte(packedSeparator))
	}
	c.params, err = httpcall.ParseForm(c.params, form, "body", limits.Parameters)
	if err != nil || len(packed) == 0 {
		return err
	}
	c.params, err = parsePacked(c.params, packed, limits.Parameters+limits.ReceiveEntries*parametersPerEntry)
	return err
}

func (c *call) isPacked() bool { return string(c.headers.Get("content-type")) == packedType }

// parsePacked appends the parameters after packedSeparator, which then point into packed.
func parsePacked(params []auth.Param, packed []byte, limit int) ([]auth.Param, error) {
	for len(packed) > 0 {
		if len(params) == limit {
			return params, api.ErrParameters
		}
		name, rest := cutPrefixed(packed)
		value, rest := cutPrefixed(rest)
		switch {
		case value == nil:
			return params, api.ErrUnparsable("body")
		case len(name) == 0:
			return params, api.ErrParameterKey("")
		}
		params = append(params, auth.Param{Name: name, Value: value})
		packed = rest
	}
	return params, nil
}

// cutPrefixed splits off the bytes that follow a length. Both results are nil if b is too short.
func cutPrefixed(b []byte) (text, rest []byte) {
	length, start := binary.Uvarint(b)
	if start <= 0 || length > uint64(len(b)-start) {
		return nil, nil
	}
	end := start + int(length)
	return b[start:end:end], b[end:]
}

// admit checks the quotas of an authenticated request, and reserves its memory.
func (c *call) admit() error {
	mark, _ := auth.Find(c.params, "wide")
	c.wide = c.api3 == nil && string(mark) == "true"
	if !c.wide || !c.Action.Sends() {
		return c.Admit(c.size())
	}
	counted := frontend.WideBytes(c.size(), c.server.config.Quotas.ByteRate(c.Caller.Principal.Account()))
	err := c.Admit(counted)
	if err == nil && counted < c.size() {
		return frontend.ErrTooWide
	}
	return err
}

// maxEntries returns the limit for the messages or handles of the request.
func (c *call) maxEntries() int {
	if c.wide {
		return c.server.config.Limits.ReceiveEntries
	}
	return c.server.config.Limits.BatchEntries
}

// hasList reports whether a wide request has a parameter as a list, with one value for each message. Other requests
// must have one value for all.
func (c *call) hasList(name string) bool {
	return c.wide && slices.ContainsFunc(c.params, func(p auth.Param) bool {
		rest, found := bytes.CutPrefix(p.Name, []byte(name))
		return found && len(rest) > 0 && rest[0] == '.'
	})
}

// listOf reads a list that must have n values. Earlier lists stay valid.
func (c *call) listOf(name string, n int) ([][]byte, error) {
	c.values = nil
	list, err := c.entries(name, n)
	if err == errTooMany || (err == nil && len(list) != n) {
		return nil, api.ErrParameterBatch(name)
	}
	return list, err
}

// wideReceiveLimit returns wideNumOfMsg, or 0 if it is missing. Other servers ignore it, and use numOfMsg.
func (c *call) wideReceiveLimit() (int, error) {
	asked, err := c.integerOr("wideNumOfMsg", api.Range{Min: 1, Max: math.MaxInt64}, 0)
	if c.api3 != nil {
		return 0, nil
	}
	return int(min(asked, int64(c.server.config.Limits.ReceiveEntries))), err
}

// sendPulled answers a wide receive with a CMQProto that has only the field batch_pull_rsp. Errors are JSON, as ever.
func (c *call) sendPulled(messages []api.Message) error {
	batch := pulled.NewBatch(c.backend().IDSalts(), messages)
	c.out = batch.Append(c.out[:0])
	c.sent = true
	c.count()
	return c.WriteResponse(http.StatusOK, pulledHeader, c.out, true)
}
