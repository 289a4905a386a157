package cmqhttp

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMessageKeys(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", "queueName=q", "dedupWindowSeconds=60")
	r.ok("CreateTopic", "topicName=t")
	require.NotContains(t, r.ok("SendMessage", "queueName=q", "msgBody=x"), "keysAccepted")
	require.NotContains(t, r.ok("ReceiveMessage", "queueName=q"), "groupId")
	require.Contains(t, r.ok("SendMessage", "queueName=q", "msgBody=x", "groupId=g", "dedupId=d", "priority=low"), `"keysAccepted":true`)
	require.Contains(t, r.ok("ReceiveMessage", "queueName=q"), `"groupId":"g","dedupId":"d","priority":"low"`)

	batch := []string{"queueName=q", "msgBody.1=a", "msgBody.2=b", "msgBody.3=c"}
	for want, row := range map[string]struct {
		action string
		params []string
	}{
		"a group id must be":                    {"SendMessage", []string{"queueName=q", "msgBody=x", "groupId=订"}},
		"a deduplication id must be":            {"SendMessage", []string{"queueName=q", "msgBody=x", "dedupId=a b"}},
		"a priority must be":                    {"SendMessage", []string{"queueName=q", "msgBody=x", "priority=1"}},
		"delayed message cannot have":           {"SendMessage", []string{"queueName=q", "msgBody=x", "priority=low", "delaySeconds=5"}},
		"groupId":                               {"BatchSendMessage", append([]string{"groupId.1=a", "groupId.2=b"}, batch...)},
		"one deduplication id for each message": {"BatchSendMessage", append([]string{"dedupId=a"}, batch...)},
		"only a FIFO topic accepts":             {"PublishMessage", []string{"topicName=t", "msgBody=x", "dedupId=a"}},
	} {
		answer := r.do(row.action, row.params...)
		require.Contains(t, answer, `"code":4000`, want)
		require.Contains(t, answer, want)
	}
	require.Contains(t, r.ok("GetQueueAttributes", "queueName=q"), `"activeMsgNum":0,"inactiveMsgNum":2,"delayMsgNum":0`, "no refused message is stored")
}

func TestGroupSettings(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", "queueName=plain")
	require.NotContains(t, r.ok("GetQueueAttributes", "queueName=plain"), "shards")
	r.ok("CreateQueue", "queueName=q", "fifo=true", "dedupWindowSeconds=60", "dedupByContent=1", "dedupPerGroup=1", "shards=2")
	require.Contains(t, r.ok("GetQueueAttributes", "queueName=q"), `"dedupWindowSeconds":60,"fifo":true,"dedupByContent":true,"dedupPerGroup":true,"shards":2`)
	require.Contains(t, r.ok("SetQueueAttributes", "queueName=q", "fifo=1", "dedupByContent=false"), `"fifo":true,"dedupPerGroup":true`)

	require.Contains(t, r.do("SetQueueAttributes", "queueName=q", "fifo=false"), "cannot be changed")
	require.Contains(t, r.do("SetQueueAttributes", "queueName=q", "shards=2"), "cannot be set later")
	require.Contains(t, r.do("CreateQueue", "queueName=r", "shards=2"), "can be created with several shards")
	require.Contains(t, r.do("CreateQueue", "queueName=r", "fifo=true", "shards=33"), "(10350)")
	require.Contains(t, r.do("CreateQueue", "queueName=r", "fifo=yes"), "(10360)")
	r.ok("CreateQueue", "queueName=r.fifo", "fifo=true")
	require.Contains(t, r.do("CreateQueue", "queueName=s.fifo"), "(10020)")
}
