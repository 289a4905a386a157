package cmqhttp

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestListMessageGroups(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", "queueName=orders", "fifo=1")
	r.ok("SendMessage", "queueName=orders", "msgBody=x", `groupId=a"b`, "delaySeconds=60")
	r.want(r.do("ListMessageGroups", "queueName=orders"), `{"code":0,"message":"","requestId":"1","totalCount":1,"blockedCount":1,"groupList":[`+
		`{"groupId":"a\"b","msgNum":1,"inactiveMsgNum":0,"firstMsgId":"#1","dequeueCount":0,"blockedReason":"delayed","blockedUntil":1700000060}]}`)
	r.want(r.do("ListMessageGroups", "queueName=orders", "groupId="), `{"code":0,"message":"","requestId":"1","totalCount":0,"blockedCount":0,"groupList":[]}`)
	for wrong, module := range map[string]string{"limit=0": "(10350)", "limit=17": "(10350)", "blocked=yes": "(10360)", "groupId=a b": "(11430)"} {
		require.Contains(t, r.do("ListMessageGroups", "queueName=orders", wrong), module, wrong)
	}
	require.Contains(t, r.do("PeekMessage", "queueName=orders", "groupId=a b"), "(11430)")
	require.Contains(t, r.do("StartJob", "queueName=orders", "jobType=delete", "searchWord=x", "groupId=a"), "cannot select messages by group id")
}
