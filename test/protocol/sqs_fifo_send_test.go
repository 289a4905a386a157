package protocol

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const sameID = `"MessageDeduplicationId":"same"`

func TestSQSFIFOMessageNeedsValidIDs(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("CreateQueue", createFIFO, fifo, "")
		const send = `{"QueueUrl":%q,"MessageBody":"a","MessageGroupId":%q,"MessageDeduplicationId":%q}`
		for _, id := range []string{"", "a b", "é", "a\n", strings.Repeat("x", 129)} {
			r.fails("400 InvalidParameterValue", "SendMessage", send, fifo, id, "d")
			r.fails("400 InvalidParameterValue", "SendMessage", send, fifo, "g", id)
		}
		r.fails("400 MissingParameter", "SendMessage", `{"QueueUrl":%q,"MessageBody":"a","MessageDeduplicationId":"d"}`, fifo)
		r.fails("400 InvalidParameterValue", "SendMessage", `{"QueueUrl":%q,"MessageBody":"a","MessageGroupId":"g"}`, fifo)

		group, dedup := "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~", strings.Repeat("x", 128)
		r.ok("SendMessage", send, fifo, group, dedup)
		got := r.take(10)
		require.Len(t, got, 1)
		require.Subset(t, got[0].Attributes, map[string]string{"MessageGroupId": group, "MessageDeduplicationId": dedup})
	})
}

func TestSQSContentBasedDeduplication(t *testing.T) {
	const sha256OfABC = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
	withFIFO(t, func(t *testing.T, r *sqsRig) {
		first := r.sendTo(fifo, "g", "abc")
		require.Equal(t, first.MessageID, r.sendTo(fifo, "g", "abc", `"MessageAttributes":`+twoAttributes).MessageID, "only the body counts")
		require.Equal(t, first.MessageID, r.sendTo(fifo, "g", "other", `"MessageDeduplicationId":"`+sha256OfABC+`"`).MessageID, "both kinds of id share a table")
		r.sendTo(fifo, "g", "abc", sameID)
		got := r.take(10)
		require.Equal(t, "abc abc", bodies(got), "an explicit id wins")
		require.Equal(t, sha256OfABC+" same", got[0].Attributes["MessageDeduplicationId"]+" "+got[1].Attributes["MessageDeduplicationId"])
	})
}

func TestSQSDeduplicationWindow(t *testing.T) {
	withFIFO(t, func(t *testing.T, r *sqsRig) {
		first := r.sendTo(fifo, "g", "a")
		r.remove(r.take(1)...)
		r.advanceAlmost(5 * time.Minute)
		require.Equal(t, first, r.sendTo(fifo, "g", "a"), "the id is remembered after the delete")
		require.Equal(t, "0 0 0", r.counts(fifo))
		r.advanceRest()
		r.advance(time.Second)
		second := r.sendTo(fifo, "g", "a")
		require.Equal(t, "1 0 0", r.counts(fifo), "the duplicate has not extended the window")
		r.ok("PurgeQueue", `{"QueueUrl":%q}`, fifo)
		third := r.sendTo(fifo, "g", "a")
		require.Equal(t, "1 0 0", r.counts(fifo), "a purge forgets the ids")
		requireRising(t, first.SequenceNumber, second.SequenceNumber, third.SequenceNumber)
	})
}

func TestSQSDeduplicationScope(t *testing.T) {
	for scope, want := range map[string]string{"queue": "a1", "messageGroup": "a1 b1"} {
		withFIFO(t, func(t *testing.T, r *sqsRig) {
			r.set(fifo, "DeduplicationScope", scope)
			for _, body := range []string{"a1", "b1", "a2", "b2"} {
				r.sendTo(fifo, body[:1], body, sameID)
			}
			require.Equal(t, want, bodies(r.take(10)), scope)
		})
	}
}

func TestSQSDuplicateHasTheFirstIDAndItsOwnDigests(t *testing.T) {
	withFIFO(t, func(t *testing.T, r *sqsRig) {
		r.fill("g0")
		first := r.sendTo(fifo, "g", "first", sameID)
		want := sendResult{
			MessageID: first.MessageID, SequenceNumber: first.SequenceNumber,
			MD5OfMessageBody: md5Hex([]byte("second")), MD5OfMessageAttributes: parse[messageAttributes](t, twoAttributes).Digest(),
		}
		require.Equal(t, want, r.sendTo(fifo, "g", "second", sameID, `"MessageAttributes":`+twoAttributes))
		require.Equal(t, "g0 first", bodies(r.take(10)))
	})
}

func TestSQSSequenceNumbersDifferBetweenGroups(t *testing.T) {
	withFIFO(t, func(t *testing.T, r *sqsRig) {
		r.fill("a1 b1 c1 a2 b2 c2 a3 b3 c3")
		numbers := map[string]bool{}
		for _, m := range r.take(10) {
			numbers[m.Attributes["SequenceNumber"]] = true
		}
		require.Len(t, numbers, 9)
	})
}

func TestSQSSendAndReceiveAgreeOnSequenceNumbersOfSeveralShards(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.cmq().ok("CreateQueue", "queueName="+fifo, "fifo=1", "shards=3",
			"dedupWindowSeconds=300", "dedupByContent=1", "dedupPerGroup=1")
		sent, received := map[string]string{}, map[string]string{}
		for group := range strings.FieldsSeq("a b c d e f a b") { // the last two are duplicates
			result := r.sendTo(fifo, group, "body")
			sent[result.SequenceNumber] = result.MessageID
		}
		require.Len(t, sent, 6)
		for range sent {
			for _, m := range r.take(10) {
				received[m.Attributes["SequenceNumber"]] = m.MessageID
			}
		}
		require.Equal(t, sent, received)
	})
}

func TestSQSSequenceNumbersRiseWithinAGroup(t *testing.T) {
	withFIFO(t, func(t *testing.T, r *sqsRig) {
		var sent, received []string
		for _, round := range []string{"1 2 3 4 5 6 7", "8 9 10 11"} { // the group is empty between the rounds
			for body := range strings.FieldsSeq(round) {
				sent = append(sent, r.sendTo(fifo, "g", body).SequenceNumber)
			}
			for _, m := range r.take(10) {
				received = append(received, m.Attributes["SequenceNumber"])
				r.remove(m)
			}
		}
		requireRising(t, sent...)
		require.Equal(t, sent, received)
	})
}

func TestSQSFIFOBatch(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.ok("CreateQueue", createFIFO, fifo, "")
		const batch = `{"QueueUrl":%q,"Entries":[{"Id":"a","MessageBody":"a","MessageGroupId":"g","MessageDeduplicationId":"1"},%s]}`
		r.fails("400 InvalidParameterValue", "SendMessageBatch", batch, fifo, `{"Id":"b","MessageBody":"b","MessageDeduplicationId":"2"}`)
		r.fails("400 InvalidParameterValue", "SendMessageBatch", batch, fifo, `{"Id":"b","MessageBody":"b","MessageGroupId":"g"}`)
		require.Equal(t, "0 0 0", r.counts(fifo))

		body := r.ok("SendMessageBatch", batch, fifo, `{"Id":"delayed","MessageBody":"b","MessageGroupId":"g","MessageDeduplicationId":"2","DelaySeconds":1},`+
			`{"Id":"duplicate","MessageBody":"c","MessageGroupId":"g","MessageDeduplicationId":"1"},`+
			`{"Id":"d","MessageBody":"d","MessageGroupId":"g","MessageDeduplicationId":"2","DelaySeconds":0}`)
		require.Equal(t, "a duplicate d delayed:InvalidParameterValue", outcomes(t, body))
		result := parse[struct {
			Successful     []sendResult
			DuplicateCount int
		}](t, body)
		sent := result.Successful
		require.Equal(t, sendResult{MessageID: sent[0].MessageID, SequenceNumber: sent[0].SequenceNumber, MD5OfMessageBody: md5Hex([]byte("c"))}, sent[1])
		require.Equal(t, 1, result.DuplicateCount)
		requireRising(t, sent[0].SequenceNumber, sent[2].SequenceNumber)
		require.Equal(t, "a d", bodies(r.take(10)))
	})
}

func TestSQSFullDeduplicationTableThrottles(t *testing.T) {
	withFIFO(t, func(t *testing.T, r *sqsRig) {
		r.cmq().ok("SetQueueAttributes", "queueName="+fifo, "maxDedupIds=1")
		r.fill("a1")
		require.Contains(t, r.fails("403 RequestThrottled", "SendMessage", `{"QueueUrl":%q,"MessageGroupId":"a","MessageBody":"a2"}`, fifo), "maxDedupIds")
	})
}

func TestSQSDelayCombinesWithAGroupLimit(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		r.cmq().ok("SetQueueAttributes", "queueName=q", "maxInFlightPerGroup=1")
		body := r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"a","MessageGroupId":"g","DelaySeconds":1},{"Id":"b","MessageBody":"b"}]}`)
		require.Equal(t, "a b", outcomes(t, body))
	})
}

func TestSQSFIFOInTheQueryProtocol(t *testing.T) {
	withSQS(t, func(t *testing.T, r *sqsRig) {
		const path = "/000000000001/" + fifo
		_, body := r.query("POST", "/", "Action=CreateQueue&Attribute.1.Name=FifoQueue&Attribute.1.Value=true&QueueName="+fifo)
		require.Contains(t, body, path+"</QueueUrl>")
		_, body = r.query("POST", path, "Action=SendMessage&MessageBody=a&MessageGroupId=g&MessageDeduplicationId=1")
		require.Regexp(t, `<SequenceNumber>\d{28}</SequenceNumber></SendMessageResult>`, body)
		const entry = "&SendMessageBatchRequestEntry.1."
		_, body = r.query("POST", path, "Action=SendMessageBatch"+entry+"Id=x"+entry+"MessageBody=b"+entry+"MessageGroupId=g"+entry+"MessageDeduplicationId=2")
		require.Regexp(t, `<SequenceNumber>\d{28}</SequenceNumber></SendMessageBatchResultEntry>`, body)

		const receive = "Action=ReceiveMessage&AttributeName.1=MessageDeduplicationId&ReceiveRequestAttemptId=x"
		_, first := r.query("POST", path, receive)
		require.Contains(t, first, "<Body>a</Body><Attribute><Name>MessageDeduplicationId</Name><Value>1</Value></Attribute></Message>")
		_, repeated := r.query("POST", path, receive)
		require.Equal(t, first, repeated)
	})
}
