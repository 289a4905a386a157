package client_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestPeek(t *testing.T) {
	var last url.Values
	srv := service(t, func(form url.Values) string {
		last = form
		return `{"code":0,"message":"","requestId":"1","msgInfoList":[` +
			`{"state":"ready","msgSize":9,"msgBody":"\ufffd","msgBodyBase64":"/w==","msgId":"5","enqueueTime":1700000000,"firstDequeueTime":0,"nextVisibleTime":0,"dequeueCount":0},` +
			`{"state":"dead","deadLetterReason":"maxReceiveCount","position":"0-0-6","msgSize":1,"msgBody":"b","msgId":"6","enqueueTime":1700000001,"firstDequeueTime":1700000002,"nextVisibleTime":0,"dequeueCount":3,` +
			`"originalQueueId":"queue-1","originalEnqueueTime":1700000000,"originalDequeueCount":2}],"searchedMsgNum":9,"nextPosition":"0-0-7"}`
	})
	page, err := newClient(t, srv.URL).Queue("orders").Peek(t.Context(), client.PeekOptions{
		State: client.StateAll, NewestFirst: true, Position: "0-0-5", Max: 2, MaxBody: 1, Since: time.Unix(17, 0), Until: time.Unix(18, 0),
		ID: "6", Word: "b", JSONPath: "a", JSONValue: new(""),
	})
	require.NoError(t, err)
	require.Equal(t, &client.PeekPage{Next: "0-0-7", Searched: 9, Messages: []client.PeekedMessage{
		{State: "ready", Size: 9, ID: "5", Body: "\xff", Enqueued: time.Unix(1700000000, 0)},
		{
			State: client.StateDead, DeadLetterReason: client.ReasonReceives, Position: "0-0-6", Size: 1, ID: "6", Body: "b", Enqueued: time.Unix(1700000001, 0), FirstDequeue: time.Unix(1700000002, 0), DequeueCount: 3,
			Origin: &client.Origin{QueueID: "queue-1", Enqueued: time.Unix(1700000000, 0), DequeueCount: 2},
		},
	}}, page)
	for name, value := range map[string]string{
		"Action": "PeekMessage", "queueName": "orders", "state": "all", "newestFirst": "1", "position": "0-0-5", "numOfMsg": "2", "maxBodySize": "1", "startEnqueueTime": "17",
		"endEnqueueTime": "18", "msgId": "6", "searchWord": "b", "jsonPath": "a", "jsonValue": "",
	} {
		require.Equal(t, []string{value}, last[name], name)
	}
}
