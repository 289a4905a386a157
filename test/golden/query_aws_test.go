package golden

import (
	"context"
	"encoding/json"

	"github.com/opencmq/cmq/test/awsclient"
	"github.com/opencmq/cmq/test/cluster"
)

// emptyResponse is the only member of an AWS response that has none. A later release may add members to a response, so a response without members
// would match every other.
const emptyResponse = "empty"

func (at addresses) aws() awsclient.Client {
	return awsclient.Client{Addr: at.http, KeyID: cluster.SecretID, Secret: cluster.SecretKey, Now: at.now}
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
		var list []string
		for _, p := range q.Params {
			list = append(list, p.Name, p.Value)
		}
		texts, err = at.aws().Call(ctx, q.Service, q.Action, list...)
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
	return response, err
}

func isEmpty(response any) bool { return memberOf(response, emptyResponse) == true }

// memberOf returns a member of a response, or nil.
func memberOf(response any, name string) any {
	members, _ := response.(map[string]any)
	return members[name]
}
