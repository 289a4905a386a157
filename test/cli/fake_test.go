//go:build integration

package cli_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
)

// fakeService is a small in-memory CMQ service with queues, send, receive and delete. It does not check signatures; package client
// tests those.
type fakeService struct {
	mu        sync.Mutex
	next      int
	queues    map[string]*fakeQueue
	intercept func(form url.Values) object // if it is set and returns a response, that response replaces the normal handling
	last      url.Values
	lists     map[string]object // fixed responses, by action

	sessions map[string]map[string]object // stored responses, by session and request number
}

type fakeQueue struct {
	ready  []fakeMessage
	locked map[string]fakeMessage // by handle
}

type fakeMessage struct {
	ID   string `json:"msgId"`
	Body string `json:"msgBody"`

	delay string
}

func newFakeService(t testing.TB) (*fakeService, string) {
	f := &fakeService{queues: make(map[string]*fakeQueue)}
	srv := httptest.NewServer(f)
	t.Cleanup(srv.Close)
	return f, srv.URL
}

func (f *fakeService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	form, err := url.ParseQuery(string(data))
	if err != nil {
		return
	}
	if form.Has("sessionTime") { // the fake has no timed sessions
		io.WriteString(w, `{"code":4000,"message":"(10390)lacked of required parameter msgBody","requestId":"1"}`)
		return
	}
	f.mu.Lock()
	answer := object(nil)
	f.last = form
	if f.intercept != nil {
		answer = f.intercept(form)
	}
	if answer == nil {
		answer = f.do(form)
	}
	f.mu.Unlock()
	if _, refused := answer["code"]; !refused {
		answer["code"], answer["message"] = 0, ""
	}
	answer["requestId"] = "1"
	json.NewEncoder(w).Encode(answer)
}

type object = map[string]any

func refuse(code, module int, text string) object {
	return object{"code": code, "message": fmt.Sprintf("(%d)%s", module, text)}
}

func (f *fakeService) id() string {
	f.next++
	return strconv.Itoa(f.next)
}

func list(form url.Values, name string) (values []string) {
	for i := 1; form.Has(name + "." + strconv.Itoa(i)); i++ {
		values = append(values, form.Get(name+"."+strconv.Itoa(i)))
	}
	return values
}

func (f *fakeService) do(form url.Values) object {
	name := form.Get("queueName")
	q := f.queues[name]
	switch action := form.Get("Action"); {
	case f.lists[action] != nil:
		return f.lists[action]
	case action == "CheckStartJob":
		return object{}
	case action == "ListQueueLoad":
		return refuse(4000, 10430, "no such action")
	case action == "ListQueue":
		all := []object{}
		for name := range f.queues {
			all = append(all, object{"queueId": "queue-1", "queueName": name})
		}
		return object{"totalCount": len(all), "queueList": all}
	case action == "CreateQueue" && q != nil:
		return refuse(4460, 10210, "queue is already existed")
	case action == "CreateQueue":
		f.queues[name] = &fakeQueue{locked: make(map[string]fakeMessage)}
		return object{"queueId": "queue-1"}
	case q == nil:
		return refuse(4440, 10100, "queue is not existed, or deleted")
	case action == "DeleteQueue":
		delete(f.queues, name)
		return object{}
	case action == "GetQueueAttributes":
		return object{"activeMsgNum": len(q.ready), "inactiveMsgNum": len(q.locked), "visibilityTimeout": 30}
	}
	return f.message(q, form)
}

func (f *fakeService) message(q *fakeQueue, form url.Values) object {
	switch form.Get("Action") {
	case "SendMessage":
		m := fakeMessage{f.id(), form.Get("msgBody"), form.Get("delaySeconds")}
		q.ready = append(q.ready, m)
		return object{"msgId": m.ID}
	case "OpenSession":
		if f.sessions == nil {
			f.sessions = make(map[string]map[string]object)
		}
		f.sessions[form.Get("sessionId")] = make(map[string]object)
		return object{"sessionEpoch": 1}
	case "BatchSendMessage":
		answers := f.sessions[form.Get("sessionId")]
		if form.Has("sessionId") && answers == nil {
			return refuse(6000, 10840, "the producer session does not exist any more, the outcome of its requests is unknown")
		}
		if answer := answers[form.Get("sessionNumber")]; answer != nil {
			return answer
		}
		var ids []object
		for _, body := range list(form, "msgBody") {
			m := fakeMessage{f.id(), body, form.Get("delaySeconds")}
			q.ready = append(q.ready, m)
			ids = append(ids, object{"msgId": m.ID})
		}
		answer := object{"msgList": ids}
		if answers != nil {
			answers[form.Get("sessionNumber")] = answer
		}
		return answer
	case "BatchReceiveMessage":
		n, _ := strconv.Atoi(form.Get("numOfMsg"))
		var out []object
		for n = min(n, len(q.ready)); n > 0; n-- {
			out = append(out, f.deliver(q))
		}
		if out == nil {
			return refuse(7000, 10200, "no message")
		}
		return object{"msgInfoList": out}
	case "PeekMessage":
		from, _ := strconv.Atoi(form.Get("position"))
		n, _ := strconv.Atoi(form.Get("numOfMsg"))
		out := []object{}
		word := form.Get("searchWord")
		for _, m := range q.ready[from:min(from+n, len(q.ready))] {
			if !strings.Contains(m.Body, word) {
				continue
			}
			out = append(out, object{"state": "ready", "msgSize": len(m.Body), "msgId": m.ID, "msgBody": m.Body, "msgBodyBase64": []byte(m.Body),
				"enqueueTime": 1700000000, "position": "0-0-" + m.ID})
		}
		answer := object{"msgInfoList": out}
		if word != "" {
			answer["searchedMsgNum"] = min(n, len(q.ready)-from)
		}
		from += n
		if from < len(q.ready) {
			answer["nextPosition"] = strconv.Itoa(from)
		}
		return answer
	case "ReceiveMessage":
		if len(q.ready) == 0 {
			return refuse(7000, 10200, "no message")
		}
		return f.deliver(q)
	case "ChangeMessageVisibility":
		if _, ok := q.locked[form.Get("receiptHandle")]; !ok {
			return refuse(4430, 10260, "receipt handle is invalid")
		}
		return object{}
	case "DeleteMessage", "BatchDeleteMessage":
		for _, h := range append(list(form, "receiptHandle"), form.Get("receiptHandle")) {
			if _, ok := q.locked[h]; !ok && h != "" {
				return refuse(4430, 10260, "receipt handle is invalid")
			}
			delete(q.locked, h)
		}
		return object{}
	}
	return refuse(4000, 10430, "action name "+form.Get("Action")+" is not existed")
}

func (f *fakeService) deliver(q *fakeQueue) object {
	m, handle := q.ready[0], "h"+f.id()
	q.ready = q.ready[1:]
	q.locked[handle] = m
	return object{"msgId": m.ID, "msgBody": m.Body, "msgBodyBase64": []byte(m.Body), "receiptHandle": handle, "enqueueTime": 1700000000,
		"firstDequeueTime": 1700000001, "nextVisibleTime": 1700000031, "dequeueCount": 1}
}

// fakeNode is a process whose behaviour the test controls.
type fakeNode struct {
	options servercmd.NodeOptions
	failed  chan struct{}
	stop    func(context.Context) error
	problem string        // what KeyProblem returns
	ready   chan struct{} // closed when the node is ready; if nil, it is ready at once
}

func (n *fakeNode) Ready(context.Context) error {
	if n.ready != nil {
		<-n.ready
	}
	return nil
}

func (n *fakeNode) Waits() string { return "set 3 has no leader" }

func (n *fakeNode) ReloadCertificates() {}

func (n *fakeNode) Failed() <-chan struct{} { return n.failed }

func (n *fakeNode) KeyProblem() string { return n.problem }

func (n *fakeNode) Err() error { return fmt.Errorf("disk on fire") }

func (n *fakeNode) Stop(ctx context.Context) error {
	n.options.Listeners.Close()
	if n.stop != nil {
		return n.stop(ctx)
	}
	return nil
}
