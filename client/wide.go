package client

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// A request is wide if not every service accepts it: it has more than MaxBatch messages or handles, different delays or
// error texts, or several batches of a Producer. Over HTTP it has wideParam, and its parameters are packed:
//
//	Action=…&SecretId=…  "&%&"  n × (uvarint length, name, uvarint length, value)
//
// A server that does not know this encoding cannot parse the body, and so executes nothing.
const (
	packedType      = "application/x-cmq-packed"
	packedSeparator = "&%&" // no form contains it

	wideHeader = "Cmq-Wide" // of each response of a server that accepts wide requests
)

var wideParam = Param{"wide", "true"}

// MaxPerRequest returns how many messages a send or a receive may have at present: MaxWide if the service is expected
// to accept that many, and otherwise MaxBatch. Over HTTP it is MaxBatch until the first response. The service may still
// refuse a request with more than MaxBatch messages; it then stores or locks none of them.
func (c *Client) MaxPerRequest() int { return c.carrier.maxPerRequest() }

// narrowFor is how long no wide request is made after one was refused. The cause may end, as a rolling upgrade does.
const narrowFor = time.Minute

// narrowPeriod is the time after the refusal of a wide request.
type narrowPeriod struct{ began atomic.Pointer[time.Time] }

func (n *narrowPeriod) begin() { n.began.Store(new(time.Now())) }

func (n *narrowPeriod) isOver() bool {
	began := n.began.Load()
	return began == nil || time.Since(*began) >= narrowFor
}

// httpWidth is what a Client knows about wide requests over HTTP. Behind a proxy the next request may reach another
// server, so this only saves refused requests.
type httpWidth struct {
	announced atomic.Bool // the latest response had wideHeader
	narrow    narrowPeriod
}

func (h httpCarrier) maxPerRequest() int {
	if width := &h.c.httpWidth; width.announced.Load() && width.narrow.isOver() {
		return MaxWide
	}
	return MaxBatch
}

func (h httpCarrier) limitToMaxBatch() { h.c.httpWidth.narrow.begin() }

// noteResponse learns from the response to a request with this body. It returns an error if the request was packed, and
// a server or a proxy has refused that encoding.
func (w *httpWidth) noteResponse(body []byte, resp *http.Response, answer []byte) error {
	announced := resp.Header[wideHeader] != nil
	if resp.StatusCode == http.StatusOK {
		w.announced.Store(announced)
	}
	if announced || !isPacked(body) || !refusesEncoding(resp.StatusCode, answer) {
		return nil
	}
	w.narrow.begin()
	return errNotWide("")
}

func errNotWide(action string) *Error {
	return &Error{Code: 4000, Module: 10370, Reason: "parameter_batch", Action: action, Message: fmt.Sprintf(
		"the server or a proxy does not accept wide requests; send up to %d messages with one delay", MaxBatch)}
}

// checkWide refuses a wide request unless a server has announced them. It asks the endpoint first, with a request that
// has no action. Another service's response to a packed body might not show that it has executed nothing.
func (c *Client) checkWide(ctx context.Context, to *endpoint, action string, params []Param) error {
	if c.httpWidth.announced.Load() || !slices.Contains(params, wideParam) {
		return nil
	}
	_, err := c.endpoints.roundTrip(ctx, to, nil, nil)
	switch {
	case c.httpWidth.announced.Load():
		return nil
	case err != nil && (!wasSent(err) || ctx.Err() != nil || errors.Is(err, errHung)):
		return &TransportError{Endpoint: to.URL, Action: action, Err: err}
	}
	return errNotWide(action)
}

// refusesEncoding reports whether a response says that the request was not understood or not allowed in this form.
func refusesEncoding(status int, answer []byte) bool {
	const unparsable = 10420
	code, message, _, _ := decodeInto(nil)(answer)
	switch status {
	case http.StatusOK:
		return newError("", code, message, "").Module == unparsable
	case http.StatusBadRequest, http.StatusForbidden, http.StatusNotAcceptable, http.StatusUnsupportedMediaType:
		return !newError("", code, message, "").Is(ErrNotPrivate)
	}
	return false
}

func isPacked(body []byte) bool { return bytes.Contains(body, []byte(packedSeparator)) }

// appendPacked appends the packed form of signed parameters.
func appendPacked(dst []byte, action, secretID string, params []Param) []byte {
	size := len(action) + 3*len(secretID) + 32
	for _, p := range params {
		size += len(p.Name) + len(p.Value) + 2*binary.MaxVarintLen32
	}
	dst = slices.Grow(dst, size)
	dst = appendEscaped(append(dst, "Action="...), action)
	dst = appendEscaped(append(dst, "&SecretId="...), secretID)
	dst = append(dst, packedSeparator...)
	for _, p := range params {
		if p.Name != "Action" && p.Name != "SecretId" {
			dst = append(binary.AppendUvarint(dst, uint64(len(p.Name))), p.Name...)
			dst = append(binary.AppendUvarint(dst, uint64(len(p.Value))), p.Value...)
		}
	}
	return dst
}

// withHandles appends the receipt handles of a batch.
func withHandles(params []Param, handles []string) []Param {
	return withWideList(params, "receiptHandle", handles)
}

// withWideList is withList for a list that makes the request wide if it is long.
func withWideList(params []Param, name string, values []string) []Param {
	if len(values) > MaxBatch && !slices.Contains(params, wideParam) {
		params = append(params, wideParam)
	}
	return withList(params, name, values)
}

// withMax appends the most messages that a receive or a peek may return.
func withMax(params []Param, n int) []Param {
	params = append(params, Param{"numOfMsg", strconv.Itoa(min(n, MaxBatch))})
	if n > MaxBatch { // other servers ignore it
		params = append(params, Param{"wideNumOfMsg", strconv.Itoa(n)})
	}
	return params
}

// isPulled reports whether a response has the messages of a wide receive. It then begins with the tag of the TCP
// protocol's field batch_pull_rsp, with which no JSON text begins.
func isPulled(answer []byte) bool { return bytes.HasPrefix(answer, []byte{0xda, 0x01}) }

// decodePulled parses such a response, into the memory of an empty buffer if that is large enough.
func decodePulled(answer []byte, buffer []Message) ([]Message, error) {
	a := wire.Answer{Messages: make([]wire.Message, 0, cap(buffer))}
	if err := a.Decode(answer); err != nil {
		return nil, err
	}
	return deliveries(a.Messages, buffer), nil
}
