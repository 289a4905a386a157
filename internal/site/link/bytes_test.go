package link

import (
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytes(t *testing.T) {
	f := frame{message{kind: kindFailure, service: Reports, id: 1, body: encodeFailure(&api.Error{Code: 2, Module: 3, Phrase: api.Fixed("t")}, false)}, 4, flagMore}
	golden.Bytes(t, "frame to the other site", 1, f.appendTo(nil))
	f = frame{message{kind: kindCall, service: Requests, id: 1, body: []byte("b"), expiring: true, expires: 5}, 4, 0}
	golden.Bytes(t, "call to the other site with an expiry time", 1, f.appendTo(nil))
	v := Invitation{Site: api.Site{Number: 1, Name: "n", Cluster: 2, Addrs: []string{"a:3"}}, Secret: "s"}
	golden.Bytes(t, "code of a link", 1, []byte(v.Code()))
}
