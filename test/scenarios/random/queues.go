package random

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/sqs"
	"github.com/opencmq/cmq/internal/sim/check"
)

const (
	lock         = 2 * time.Second // the visibility timeout of a script's receives
	sendInterval = 20 * time.Millisecond
	maxBatch     = 10
	lowMaxSize   = 1024
	highDelay    = time.Second
)

// sendSeveral sends messages one after the other, until a send fails.
func (c caller) sendSeveral(a arguments) error {
	c.protocol = a[0]
	for range a.number(1) {
		if err := c.send(c.res.newLabel(a.number(2))); err != nil {
			return err
		}
		<-time.After(sendInterval)
	}
	return nil
}

// load sends ten messages a second, without waiting for the responses, as many independent producers do.
func (c caller) load(a arguments) error {
	const perSecond = 10
	var sends sync.WaitGroup
	for began := time.Now(); time.Since(began) < a.duration(1); <-time.After(time.Second / perSecond) {
		label := c.res.newLabel(a.number(0) * 1000 / 8 / perSecond)
		sends.Go(func() { _ = c.send(label) }) // the history has the outcome
	}
	sends.Wait()
	return nil
}

func (c caller) send(label string) error {
	op, body := check.Op{Kind: check.Send, Bodies: []string{label}}, bodyOf(label)
	params, keys := []string{"MessageBody", body}, api.MessageKeys{}
	if c.res.kind == fifoQueue {
		keys = api.MessageKeys{GroupID: fmt.Sprint("group", c.res.sent.Load()%3), DedupID: label}
		op.Keys = []api.MessageKeys{keys}
		params = append(params, "MessageGroupId", keys.GroupID, "MessageDeduplicationId", keys.DedupID)
	}
	return c.record(op, func(op *check.Op, sdk *client.Client) error {
		if c.protocol == "aws" {
			response, err := c.sqs("SendMessage", params...)
			op.IDs = idsOf(response["MessageId"])
			return err
		}
		options := client.SendOptions{GroupID: keys.GroupID, DedupID: keys.DedupID}
		id, err := sdk.Queue(op.Queue).SendWith(c.context(), body, options)
		op.IDs = idsOf(id)
		return err
	})
}

// consume receives one batch, and deletes it or lets its locks expire.
func (c caller) consume(a arguments) error {
	c.protocol = a[0]
	began := time.Now()
	messages, err := c.receive(check.Op{Lock: lock})
	for i := 0; i < len(messages) && err == nil && a[1] == "delete"; i++ {
		err = c.delete(messages[i].Handle, began.Add(lock))
	}
	return err
}

// receive uses the Lock and the Phase of the operation. Without a Lock, the queue's visibility timeout applies.
func (c caller) receive(op check.Op) ([]client.Message, error) { return c.receiveWithin(0, op) }

// receiveWithin is receive with a long poll, for the SDK's protocols.
func (c caller) receiveWithin(wait time.Duration, op check.Op) (messages []client.Message, err error) {
	op.Kind, op.Max, op.SQSRules = check.Receive, maxBatch, c.protocol == "aws"
	called, began, events := c.now(), time.Now(), c.events.Load()
	err = c.record(op, func(op *check.Op, sdk *client.Client) (err error) {
		if op.SQSRules {
			messages, err = c.receiveFromSQS(op.Lock)
		} else {
			options := client.ReceiveOptions{Max: op.Max, Visibility: op.Lock, Wait: wait}
			messages, err = sdk.Queue(op.Queue).ReceiveWith(c.context(), options)
		}
		for _, m := range messages {
			id, _ := api.ParseMsgID(m.ID)
			op.Messages = append(op.Messages, check.Delivery{
				ID: id, Handle: handleOf(m.Handle), Body: labelOf(m.Body), Count: m.DequeueCount, From: c.res.source,
			})
		}
		if errors.Is(err, client.ErrNoMessage) {
			return nil
		}
		return err
	})
	took := time.Since(began)
	if err != nil || took > transitTime || c.events.Load() != events || c.mayHaveLeftShard(took) {
		c.recordLostReceive(called)
	}
	return messages, err
}

// mayHaveLeftShard reports whether a receive may have given up a slow shard during a trouble. That shard releases its
// messages only after the receive has returned, so a later crash can prevent the release.
func (c caller) mayHaveLeftShard(took time.Duration) bool {
	const stallTimeout = 60 * time.Millisecond // as in package route
	c.mu.Lock()
	defer c.mu.Unlock()
	return took >= stallTimeout && isOpen(c.troubles)
}

// recordLostReceive allows for an attempt whose response did not reach the client's node. The router repeats or refuses
// such a receive without saying so, because it only leaves locks that expire.
func (c caller) recordLostReceive(called time.Duration) {
	c.exempt("a receive that met a fault may have raised dequeue counts")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history.Invoke(&check.Op{Kind: check.Receive, Queue: c.res.queue, Call: called})
}

func (c caller) receiveFromSQS(lock time.Duration) (messages []client.Message, err error) {
	response, err := c.sqs("ReceiveMessage", "MaxNumberOfMessages", fmt.Sprint(maxBatch), "WaitTimeSeconds", "0",
		"VisibilityTimeout", fmt.Sprint(lock.Seconds()), "AttributeName.1", "ApproximateReceiveCount")
	for at := "Message."; response[at+"MessageId"] != ""; at = fmt.Sprintf("Message#%d.", len(messages)+1) {
		m := client.Message{ID: response[at+"MessageId"], Handle: response[at+"ReceiptHandle"], Body: response[at+"Body"]}
		m.DequeueCount, _ = strconv.Atoi(response[at+"Attribute.ApproximateReceiveCount"])
		messages = append(messages, m)
	}
	return messages, err
}

func handleOf(text string) api.Handle {
	if handle, _, ok := sqs.DeliveryOf(text); ok {
		return handle
	}
	number, _ := strconv.ParseUint(text, 10, 64)
	return api.Handle(number)
}

func (c caller) delete(handle string, lockedUntil time.Time) error {
	op := check.Op{Kind: check.Delete, Handles: []api.Handle{handleOf(handle)}, ByReceipt: c.protocol == "aws"}
	op.Late = op.ByReceipt
	return c.record(op, func(op *check.Op, sdk *client.Client) (err error) {
		if op.ByReceipt {
			_, err = c.sqs("DeleteMessage", "ReceiptHandle", handle)
		} else {
			err = sdk.Queue(op.Queue).Delete(c.context(), handle)
		}
		op.Done = []bool{err == nil}
		switch {
		case errors.Is(err, client.ErrHandleInvalid):
			return nil
		case err == nil && op.ByReceipt && time.Until(lockedUntil) < check.Eps(lock):
			return errors.New("the outcome is unknown, because SQS also acknowledges an outdated receipt")
		}
		return err
	})
}

// purge must not take effect after its node has responded, even if the response says that the outcome is unknown.
// Such a response counts as a successful step, because the purge was on its way to the leader.
func (c caller) purge(a arguments) error {
	responded := false
	err := c.record(check.Op{Kind: check.Clear}, func(op *check.Op, sdk *client.Client) (err error) {
		if a[0] == "aws" {
			_, err = c.sqs("PurgeQueue")
		} else {
			err = sdk.Queue(op.Queue).Clear(c.context())
		}
		responded = !errors.As(err, new(net.Error)) && !errors.As(err, new(*client.TransportError))
		if responded {
			op.Expires = c.now()
		}
		return err
	})
	if responded && !hadNoEffect(err) {
		return nil
	}
	return err
}

// expireHeldPurges limits the purges that got no response. When the faults end, they reach their node or are lost.
func (r *run) expireHeldPurges() {
	expires := r.now() + requestTimeout
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, op := range r.history.Ops {
		if op.Kind == check.Clear && op.LatestEffect() == check.Never {
			op.Expires = expires
		}
	}
}

func (c caller) pause(arguments) error  { return c.setPaused(check.PauseQueue) }
func (c caller) resume(arguments) error { return c.setPaused(check.ResumeQueue) }

func (c caller) setPaused(kind check.Kind) error {
	return c.record(check.Op{Kind: kind}, func(op *check.Op, sdk *client.Client) error {
		return sdk.Queue(op.Queue).SetAttributes(c.context(), client.Settings{Paused: new(kind == check.PauseQueue)})
	})
}

// set changes a setting that probeQueue can observe.
func (c caller) set(a arguments) error {
	return c.sdk().Queue(c.res.queue).SetAttributes(c.context(), map[string]client.Settings{
		"visibility low": {VisibilityTimeout: new(lock)}, "visibility high": {VisibilityTimeout: new(time.Minute)},
		"delay low": {Delay: new(time.Duration)}, "delay high": {Delay: new(highDelay)},
		"max-size low": {MaxMsgSize: new(lowMaxSize)}, "max-size high": {MaxMsgSize: new(1 << 20)},
	}[a[0]+" "+a[1]])
}
