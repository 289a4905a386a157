package bootstrap

import (
	"encoding/json"

	"github.com/opencmq/cmq/internal/api"
)

// Request is sent by a node that belongs to no cluster to another node.
type Request struct {
	From Node  `json:"from"`
	Plan *Plan `json:"plan,omitempty"` // the plan to promise; nil if the sender only asks for the receiver's state
}

// Response is the reply to a Request.
type Response struct {
	Node
	Refused string `json:"refused,omitempty"` // the reason why the node does not promise
}

// Encode returns the JSON encoding of a request or response.
func Encode[T Request | Response](v *T) []byte {
	return api.Payload(v)
}

// Decode reads what Encode wrote, in this release or in another.
func Decode[T Request | Response](data []byte) (*T, error) {
	v := new(T)
	return v, json.Unmarshal(data, v)
}
