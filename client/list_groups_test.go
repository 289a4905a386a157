package client_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestListGroups(t *testing.T) {
	var last url.Values
	srv := service(t, func(form url.Values) string {
		last = form
		return `{"code":0,"message":"","requestId":"1","totalCount":9,"blockedCount":4,"groupList":[{"groupId":"a","priority":"high","msgNum":7,` +
			`"inactiveMsgNum":1,"firstMsgId":"5","dequeueCount":3,"combined":true,"blockedReason":"locked","blockedUntil":1700000000}]}`
	})
	list, err := newClient(t, srv.URL).Queue("orders").ListGroups(t.Context(), client.ListGroupsOptions{Blocked: true, GroupID: new(""), Max: 2})
	require.NoError(t, err)
	require.Equal(t, &client.GroupList{Total: 9, Blocked: 4, Groups: []client.GroupStatus{{
		GroupID: "a", Priority: "high", Messages: 7, InFlight: 1, Combined: true, FirstID: "5", DequeueCount: 3,
		BlockedReason: client.BlockedByLock, BlockedUntil: time.Unix(1700000000, 0),
	}}}, list)
	for name, value := range map[string]string{"Action": "ListMessageGroups", "queueName": "orders", "blocked": "1", "groupId": "", "limit": "2"} {
		require.Equal(t, []string{value}, last[name], name)
	}
}
