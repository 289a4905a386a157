package sqsimport

import (
	"cmp"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
)

type object = map[string]any

// fakeSQS is an SQS and SNS service in memory. It is the transport of its clients, so tests can run on virtual time.
type fakeSQS struct {
	account string
	before  func(action string) (errorCode string) // if not nil, it sees each request first, and can refuse it

	refusesEntries string // a batch action of which every entry fails
	sendTakes      time.Duration

	mu      sync.Mutex
	queues  map[string]*fakeQueue
	topics  map[string]*fakeTopic
	actions []string
	lastID  int
}

type fakeQueue struct {
	attributes, tags map[string]string
	messages         []*fakeMessage
	counted          func(actual int) int // if not nil, it falsifies the counters
	dedupIDs         map[string]string    // the ImportId of each message that a FIFO queue has stored
}

type fakeMessage struct {
	sqsclient.Message
	visible  time.Time
	receives int
}

type fakeEntry struct {
	ID                                         string `json:"Id"`
	ReceiptHandle, MessageBody                 string
	GroupID                                    string `json:"MessageGroupId"`
	DedupID                                    string `json:"MessageDeduplicationId"`
	ImportID                                   string `json:"ImportId"`
	DelaySeconds                               *int
	VisibilityTimeout                          int
	DeadLetterQueueSourceArn                   string
	MessageAttributes, MessageSystemAttributes sqsclient.Attributes
}

type fakeInput struct {
	QueueName, QueueNamePrefix             string
	QueueURL                               string `json:"QueueUrl"`
	Attributes, Tags                       map[string]string
	VisibilityTimeout, MaxNumberOfMessages int
	Entries                                []fakeEntry
}

func newFakeSQS(account string) *fakeSQS {
	return &fakeSQS{account: account, queues: make(map[string]*fakeQueue), topics: make(map[string]*fakeTopic)}
}

func (f *fakeSQS) client(name, endpoint string) *sqsclient.Client {
	return sqsclient.New(sqsclient.Config{Name: name, Endpoints: []string{endpoint}, Region: "r", Credentials: awscredentials.Static("i", "k", ""), Transport: f})
}

func (f *fakeSQS) arn(name string) string { return "arn:aws:sqs:r:" + f.account + ":" + name }

func (f *fakeSQS) url(name string) string { return "http://unused.test/" + f.account + "/" + name }

func timestamp() string { return strconv.FormatInt(time.Now().Unix(), 10) }

func digest(body string) string { return fmt.Sprintf("%x", md5.Sum([]byte(body))) }

func (f *fakeSQS) create(name string, attributes map[string]string) *fakeQueue {
	q := &fakeQueue{attributes: map[string]string{"QueueArn": f.arn(name), createdAttribute: timestamp(), modifiedAttribute: timestamp(), "VisibilityTimeout": "30"}}
	maps.Copy(q.attributes, attributes)
	q.dedupIDs = make(map[string]string)
	f.queues[name] = q
	return q
}

func (f *fakeSQS) add(q *fakeQueue, body string, attributes sqsclient.Attributes) *fakeMessage {
	f.lastID++
	m := &fakeMessage{
		ID: strconv.Itoa(f.lastID), Body: body, MD5OfBody: digest(body), Attributes: attributes, MD5OfMessageAttributes: attributes.Digest(),
	}
	q.messages = append(q.messages, m)
	return m
}

func (q *fakeQueue) bodies() (all []string) {
	for _, m := range q.messages {
		all = append(all, m.Body)
	}
	return all
}

func (f *fakeSQS) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("X-Amz-Target") == "AmazonSQS.SendMessageBatch" && f.sendTakes > 0 {
		<-time.After(f.sendTakes)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	w := httptest.NewRecorder()
	action, isSQS := strings.CutPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.")
	if !isSQS {
		f.serveQuery(w, r)
		return w.Result(), nil
	}
	var in fakeInput
	if err := cmp.Or(r.Context().Err(), json.NewDecoder(r.Body).Decode(&in)); err != nil {
		return nil, err
	}
	f.actions = append(f.actions, action)
	result, code := object{}, ""
	if strings.HasSuffix(action, "Batch") && len(in.Entries) == 0 {
		action = "Empty" + action
	}
	if f.before != nil {
		code = f.before(action)
	}
	if code == "" {
		result, code = f.serve(action, &in)
	}
	w.Header().Set("Content-Type", "application/x-amz-json-1.0")
	if code != "" {
		w.WriteHeader(cmp.Or(map[string]int{"ServiceUnavailable": 503}[code], 400))
		result = object{"__type": "com.amazonaws.sqs#" + code, "message": "refused"}
	}
	err := json.NewEncoder(w).Encode(result)
	return w.Result(), err
}

func (f *fakeSQS) serve(action string, in *fakeInput) (result object, errorCode string) {
	q := f.queues[cmp.Or(in.QueueName, path.Base(in.QueueURL))]
	switch {
	case action == "ListQueues":
		var urls []string
		for name := range f.queues {
			if strings.HasPrefix(name, in.QueueNamePrefix) {
				urls = append(urls, f.url(name))
			}
		}
		return object{"QueueUrls": urls}, ""
	case action == "CreateQueue":
		if in.Attributes["DelaySeconds"] == "refused" || in.Attributes["KmsMasterKeyId"] == "refused" || in.Tags["refused"] != "" {
			return nil, "InvalidAttributeValue"
		}
		if target, _ := f.redrive(in.Attributes); target == nil && in.Attributes["RedrivePolicy"] != "" {
			return nil, "InvalidParameterValueException"
		}
		f.create(in.QueueName, in.Attributes).tags = in.Tags
		return object{"QueueUrl": f.url(in.QueueName)}, ""
	case q == nil:
		return nil, "QueueDoesNotExist"
	}
	switch action {
	case f.refusesEntries:
		var failed []object
		for _, e := range in.Entries {
			failed = append(failed, object{"Id": e.ID, "Code": "InvalidParameterValue", "SenderFault": true})
		}
		return object{"Failed": failed}, ""
	case "GetQueueUrl":
		return object{"QueueUrl": f.url(in.QueueName)}, ""
	case "ListQueueTags":
		return object{"Tags": q.tags}, ""
	case "GetQueueAttributes":
		return object{"Attributes": q.allAttributes()}, ""
	case "SetQueueAttributes":
		maps.Copy(q.attributes, in.Attributes)
		q.attributes[modifiedAttribute] = timestamp()
		return object{}, ""
	case "ReceiveMessage":
		return object{"Messages": f.receive(q, in.MaxNumberOfMessages, time.Duration(in.VisibilityTimeout)*time.Second)}, ""
	case "SendMessageBatch":
		return f.send(q, in.Entries)
	}
	var successful []object // of DeleteMessageBatch or ChangeMessageVisibilityBatch
	for _, e := range in.Entries {
		i := slices.IndexFunc(q.messages, func(m *fakeMessage) bool { return m.ReceiptHandle == e.ReceiptHandle })
		if i >= 0 && action == "DeleteMessageBatch" {
			q.messages = slices.Delete(q.messages, i, i+1)
		} else if i >= 0 {
			q.messages[i].visible = time.Now().Add(time.Duration(e.VisibilityTimeout) * time.Second)
		}
		successful = append(successful, object{"Id": e.ID})
	}
	return object{"Successful": successful}, ""
}

func (q *fakeQueue) allAttributes() map[string]string {
	counts := map[string]int{"": 0, "NotVisible": 0, "Delayed": 0}
	for _, m := range q.messages {
		switch {
		case !m.visible.After(time.Now()):
			counts[""]++
		case m.receives > 0:
			counts["NotVisible"]++
		default:
			counts["Delayed"]++
		}
	}
	all := maps.Clone(q.attributes)
	for suffix, n := range counts {
		if q.counted != nil {
			n = q.counted(n)
		}
		all["ApproximateNumberOfMessages"+suffix] = strconv.Itoa(n)
	}
	return all
}

// redrive returns the dead-letter queue that the attributes name, if it exists, and maxReceiveCount.
func (f *fakeSQS) redrive(attributes map[string]string) (*fakeQueue, int) {
	var policy redrivePolicy
	if json.Unmarshal([]byte(attributes["RedrivePolicy"]), &policy) != nil {
		return nil, 0
	}
	receives, _ := strconv.Atoi(policy.Receives.String())
	return f.queues[strings.TrimPrefix(policy.Target, f.arn(""))], receives
}

// receive dead-letters a message at the receive that would exceed maxReceiveCount, as Amazon does.
func (f *fakeSQS) receive(q *fakeQueue, n int, visibility time.Duration) (received []sqsclient.Message) {
	target, maxReceives := f.redrive(q.attributes)
	lockedGroups := make(map[string]bool)
	q.messages = slices.DeleteFunc(q.messages, func(m *fakeMessage) bool {
		if len(received) == n || m.visible.After(time.Now()) || lockedGroups[m.GroupID()] {
			lockedGroups[m.GroupID()] = q.attributes["FifoQueue"] == "true"
			return false
		}
		if target != nil && m.receives >= maxReceives {
			target.messages = append(target.messages, m)
			return true
		}
		m.receives++
		m.visible, m.ReceiptHandle = time.Now().Add(visibility), fmt.Sprint(m.ID, "/", m.receives)
		received = append(received, m.Message)
		return false
	})
	return received
}

// send refuses the messages whose body begins with "bad".
func (f *fakeSQS) send(q *fakeQueue, entries []fakeEntry) (result object, errorCode string) {
	size := 0
	for _, e := range entries {
		size += len(e.MessageBody)
		for name, value := range e.MessageAttributes {
			size += len(name) + len(value.DataType) + len(value.StringValue) + len(value.BinaryValue)
		}
	}
	if size > 1<<20 {
		return nil, "BatchRequestTooLong"
	}
	var successful, failed []object
	duplicates := 0
	for _, e := range entries {
		if strings.HasPrefix(e.MessageBody, "bad") {
			failed = append(failed, object{"Id": e.ID, "Code": "InvalidMessageContents", "SenderFault": true})
			continue
		}
		m := f.add(q, e.MessageBody, e.MessageAttributes)
		m.SystemAttributes = map[string]string{"AWSTraceHeader": e.MessageSystemAttributes["AWSTraceHeader"].StringValue, "MessageGroupId": e.GroupID}
		if e.DedupID != "" {
			m.SystemAttributes["MessageDeduplicationId"] = e.DedupID
			if stored, found := q.dedupIDs[e.DedupID]; found {
				q.messages = q.messages[:len(q.messages)-1]
				if stored == "" || stored != e.ImportID {
					duplicates++
				}
			} else {
				q.dedupIDs[e.DedupID] = e.ImportID
			}
		}
		if e.DelaySeconds == nil || *e.DelaySeconds != 0 {
			m.visible = time.Now().Add(time.Hour)
		}
		if source, own := strings.CutPrefix(e.DeadLetterQueueSourceArn, f.arn("")); own && f.queues[source] != nil {
			m.SystemAttributes["DeadLetterQueueSourceArn"] = e.DeadLetterQueueSourceArn
		}
		successful = append(successful, object{"Id": e.ID, "MD5OfMessageBody": m.MD5OfBody, "MD5OfMessageAttributes": m.MD5OfMessageAttributes,
			"MD5OfMessageSystemAttributes": e.MessageSystemAttributes.Digest(), "DeadLetterQueueSourceArn": m.SystemAttributes["DeadLetterQueueSourceArn"]})
	}
	return object{"Successful": successful, "Failed": failed, "DuplicateCount": duplicates}, ""
}
