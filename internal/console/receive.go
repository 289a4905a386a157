package console

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

func (v *visit) receivePage(q *queueHead) error {
	v.Commands, v.Curl = []string{"cmq receive " + q.Name}, v.curl(access.ReceiveMessage, "queueName="+q.Name)
	return v.page("receive", q.Name, nil)
}

// receive takes a message as a consumer does, or settles the one that it took.
func (v *visit) receive(q *queueHead) error {
	if v.value("handle") != "" {
		return v.settle(q)
	}
	reply, err := v.ask(access.ReceiveMessage, q.Name, &cmq.Receive{Max: 1, Wait: time.Second})
	if errors.Is(err, cmq.ErrNoMessage) || err == nil && len(reply.Messages) == 0 {
		return v.wrong("receive.none")
	} else if err != nil {
		return err
	}
	m := &reply.Messages[0]
	for _, command := range []string{"delete", "release", "dead-letter"} {
		v.Commands = append(v.Commands, fmt.Sprintf("cmq %s %s %s", command, q.Name, m.Handle))
	}
	return v.page("receive", q.Name, m)
}

func (v *visit) settle(q *queueHead) error {
	handle, err := strconv.ParseUint(v.value("handle"), 10, 64)
	if err != nil {
		return cmq.ErrHandleInvalid
	}
	handles := []cmq.Handle{cmq.Handle(handle)}
	var reply *cmq.Reply
	switch v.value("do") {
	case "delete":
		reply, err = v.ask(access.DeleteMessage, q.Name, &cmq.Delete{Handles: handles})
	case "dead-letter":
		reply, err = v.ask(access.DeadLetterMessage, q.Name, &cmq.GiveUp{Handles: handles, Why: "given up in the console"})
	default:
		reply, err = v.ask(access.ChangeMessageVisibility, q.Name, &cmq.ChangeVisibility{Handles: handles})
	}
	if err == nil {
		err = errorOf(cmp.Or(reply.Errors...))
	}
	switch {
	case err != nil:
		return err
	case v.value("first") != "":
		return v.done("first", "queue/"+q.Name+"/use")
	}
	return v.done("access", "queue/"+q.Name+"/receive")
}
