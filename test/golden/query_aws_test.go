//go:build integration

package golden

import (
	"context"
	"encoding/json"
	"math/big"

	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/cluster"
)

// emptyResponse is the only member of an AWS response that has none. A later release may add members to a response, so a response without members
// would match every other.
const emptyResponse = "empty"

func (at addresses) aws() awsclient.Client {
	return awsclient.Client{Addr: at.http, KeyID: cluster.SecretID, Secret: at.firstKey().Secret, Now: at.now}
}

// callAWS runs a query that has a service, a link or a delivery. It decodes values that are JSON objects, such as envelopes, so that their members
// can be ignored or added.
func (q *query) callAWS(ctx context.Context, at addresses) (_ any, err error) {
	var texts awsclient.Response
	switch {
	case q.Link != "":
		texts, err = at.aws().Open(ctx, q.Link)
	case q.Delivery != "":
		texts, err = at.subscriber.first(q.Delivery)
	default:
		texts, err = q.callService(ctx, at)
	}
	if len(texts) == 0 {
		return map[string]any{emptyResponse: true}, err
	}
	response := map[string]any{}
	for path, text := range texts {
		var object map[string]any
		response[path] = text
		if json.Unmarshal([]byte(text), &object) == nil {
			response[path] = object
		}
	}
	delete(response, "Error.Message")
	if isHigher(texts["SequenceNumber"], q.SequenceAbove) {
		response["SequenceNumber"] = higherSequence
	}
	return response, err
}

func (q *query) callService(ctx context.Context, at addresses) (awsclient.Response, error) {
	var list []string
	for _, p := range q.Params {
		list = append(list, p.Name, p.Value)
	}
	c := at.aws()
	if q.Key != nil {
		c.KeyID, c.Secret = q.Key.ID, q.Key.Secret
	}
	return c.Call(ctx, q.Service, q.Action, list...)
}

// credentialsIn returns the temporary credentials in a response of STS.
func credentialsIn(r awsclient.Response) *accessKey {
	return &accessKey{
		ID: r["Credentials.AccessKeyId"], Secret: r["Credentials.SecretAccessKey"], Token: r["Credentials.SessionToken"],
	}
}

const higherSequence = "higher than before"

// isHigher reports whether a and b are decimal numbers, and a is the higher one.
func isHigher(a, b string) bool {
	x, okX := new(big.Int).SetString(a, 10)
	y, okY := new(big.Int).SetString(b, 10)
	return okX && okY && x.Cmp(y) > 0
}

func isEmpty(response any) bool { return memberOf(response, emptyResponse) == true }

// memberOf returns a member of a response, or nil.
func memberOf(response any, name string) any {
	members, _ := response.(map[string]any)
	return members[name]
}
