package console

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func (v *pageRequest) receivePage(q *queueHead) error {
	v.Commands, v.Curl = []string{"cmq receive " + q.Name}, v.curl(frontend.ReceiveMessage, "queueName="+q.Name)
	return v.renderPage("receive", q.Name, nil)
}

// receive receives a message like a consumer. If the form has a receipt handle, it deletes, releases or dead-letters that message
// instead.
func (v *pageRequest) receive(q *queueHead) error {
	if v.formValue("handle") != "" {
		return v.finishMessage(q)
	}
	reply, err := v.callAndWait(frontend.ReceiveMessage, q.Name, &api.Receive{Max: 1, Wait: time.Second})
	if errors.Is(err, api.ErrNoMessage) || err == nil && len(reply.Messages) == 0 {
		if q.Attributes.Paused {
			return v.localizedError("receive.paused")
		}
		return v.localizedError("receive.none")
	} else if err != nil {
		return err
	}
	if after, err := v.queueHead(); err == nil { // with the old counts, the page is still needed for the message
		v.Head = after
	}
	m := &reply.Messages[0]
	for _, command := range []string{"delete %s %s", "release %s %s --uncounted", "dead-letter %s %s"} {
		v.Commands = append(v.Commands, "cmq "+fmt.Sprintf(command, q.Name, m.Handle))
	}
	return v.renderPage("receive", q.Name, new(v.newPeekedMessage(*m, api.PeekedMessage{}, q.Name)))
}

// isLastReceive reports whether the queue is known to dead-letter a message that is not deleted after this receive.
func (q *queueHead) isLastReceive(count int) bool {
	policy := &q.Attributes.DeadLetter
	return policy.LimitsReceives() && count >= policy.MaxReceiveCount
}

// RetryDelay returns the least time for which a message stays hidden after the visibility timeout of this receive.
func (q *queueHead) RetryDelay(count int) time.Duration {
	delay, limit := q.Attributes.Backoff.Delay, q.Attributes.Backoff.Limit()
	for ; count > 1 && delay > 0 && delay < limit; count-- {
		delay *= 2
	}
	return min(delay, limit)
}

// AgeLimit returns the age at which the queue dead-letters a message, or 0.
func (q *queueHead) AgeLimit() time.Duration {
	if !q.Attributes.DeadLetter.LimitsAge() {
		return 0
	}
	return q.Attributes.DeadLetter.MaxTimeToLive
}

func (v *pageRequest) finishMessage(q *queueHead) error {
	handle, err := strconv.ParseUint(v.formValue("handle"), 10, 64)
	if err != nil {
		return api.ErrHandleInvalid
	}
	handles := []api.Handle{api.Handle(handle)}
	var reply *api.Reply
	done := "access"
	switch v.formValue("do") {
	case "delete":
		reply, err = v.callAndWait(frontend.DeleteMessage, q.Name, &api.Delete{Handles: handles})
	case "dead-letter":
		reply, err = v.callAndWait(frontend.DeadLetterMessage, q.Name, &api.DeadLetterNow{Handles: handles, Reason: "dead-lettered manually in the console"})
	default: // a receive that counts would start the retry delay, or dead-letter the message
		done = "released"
		reply, err = v.callAndWait(frontend.ChangeMessageVisibility, q.Name, &api.Release{Handles: handles})
	}
	if err == nil {
		err = errorOf(cmp.Or(reply.Errors...))
	}
	switch {
	case errors.Is(err, api.ErrHandleInvalid):
		return v.localizedError("receive.tooLate")
	case err != nil:
		return err
	case v.formValue("first") != "":
		return v.redirectDone("first", "queue/"+q.Name+"/use")
	}
	return v.redirectDone(done, "queue/"+q.Name+"/receive")
}
