package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// backlogTimeout limits the wait for the last of several concurrent receives. The locks from the others run meanwhile, and
// must last until their first extension, scheduler.ExtendEvery later. The ordinary receive that may follow needs its whole
// wait within push's timeout of a call.
const backlogTimeout = 5 * time.Second

// do implements push.Do through a node's front end. It ignores the set, because the cluster routes the request.
func (a *Agent) do(ctx context.Context, _ api.SetID, req api.Request) (*api.Reply, error) {
	id := api.SubscriptionID(req.Shard.Queue()).String()
	var result *client.PushResult
	if r, reported := req.By.PushResult(); reported {
		result = &client.PushResult{Delivered: r.Accepted, Answer: r.Answer, CircuitOpen: r.CircuitOpen}
		result.Concurrency, result.Throttled = r.Pace.Concurrency, r.Pace.Throttled
		result.Slowdown = r.Pace.Slowdown
	}
	switch call := req.Call.(type) {
	case *api.Receive:
		return a.receive(ctx, id, call)
	case *api.Delete:
		return a.settle(call.Handles, func(handle string) error { return a.cfg.Service.Finish(ctx, id, handle, result) })
	case *api.ChangeVisibility:
		if call.Failure != "" {
			record := func(handle string) error { return a.cfg.Service.RecordResponse(ctx, id, handle, call.Failure) }
			return a.settle(call.Handles, record)
		}
		return a.settle(call.Handles, func(handle string) error { return a.cfg.Service.Retry(ctx, id, handle, call.Lock, result) })
	case *api.Release:
		return a.settle(call.Handles, func(handle string) error { return a.cfg.Service.Release(ctx, id, handle) })
	}
	panic(fmt.Sprintf("BUG: push asks an agent for a request of kind %s", req.Call.Kind()))
}

func (a *Agent) receive(ctx context.Context, id string, call *api.Receive) (*api.Reply, error) {
	var list []client.PublishedMessage
	var err error
	if call.Max > client.MaxBatch {
		list = a.receiveBacklog(ctx, id, call)
	}
	if len(list) == 0 {
		o := client.ReceiveOptions{Max: min(call.Max, client.MaxBatch), Wait: call.Wait, Visibility: call.Lock}
		list, err = a.cfg.Service.Receive(ctx, id, o)
	}
	if errors.Is(err, client.ErrNoMessage) {
		return new(api.Reply), nil
	}
	if err != nil {
		clock.Wait(ctx, clock.Real(), client.RetryAfter(err), nil) // the dispatcher knows nothing about quotas and would retry too early
		return nil, translate(err)
	}
	reply := &api.Reply{Messages: make([]api.Message, len(list))}
	for i := range list {
		reply.Messages[i], err = message(&list[i])
		if err != nil {
			return nil, err
		}
	}
	return reply, nil
}

// receiveBacklog receives more messages than one request can return, with concurrent requests that do not wait. It ignores
// errors, because an ordinary receive follows if it returns nothing. A stopping agent lets the requests finish, because
// their messages would otherwise stay locked.
func (a *Agent) receiveBacklog(ctx context.Context, id string, call *api.Receive) []client.PublishedMessage {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), backlogTimeout)
	defer cancel()
	parts := make([][]client.PublishedMessage, (call.Max+client.MaxBatch-1)/client.MaxBatch)
	var requests sync.WaitGroup
	for i := range parts {
		o := client.ReceiveOptions{Max: min(call.Max-i*client.MaxBatch, client.MaxBatch), Visibility: call.Lock}
		requests.Go(func() { parts[i], _ = a.cfg.Service.Receive(ctx, id, o) })
	}
	requests.Wait()
	return slices.Concat(parts...)
}

func message(m *client.PublishedMessage) (api.Message, error) {
	id, err := strconv.ParseUint(m.ID, 10, 64)
	if err != nil {
		return api.Message{}, fmt.Errorf("the cluster sent a message with an id that is not a number: %w", err)
	}
	handle, err := strconv.ParseUint(m.Handle, 10, 64)
	if err != nil {
		return api.Message{}, fmt.Errorf("the cluster sent a message with a handle that is not a number: %w", err)
	}
	fields := api.MessageFields{
		Headers: api.JSONText(m.Headers), GroupID: m.GroupID, DedupID: m.DedupID, Priority: string(m.Priority),
		Attributes: api.JSONText(m.Attributes), System: api.JSONText(api.Payload(m.System)),
	}
	attributes, refusal := fields.Pack()
	if refusal != nil {
		return api.Message{}, fmt.Errorf("the cluster sent a message with attributes that are not valid: %w", refusal)
	}
	return api.Message{
		ID: api.MsgID(id), Handle: api.Handle(handle), Body: m.Body, Enqueued: m.Published, NextVisible: m.NextVisible, DequeueCount: m.DequeueCount,
		Publication: &api.Publication{Tags: m.Tags, RoutingKey: m.RoutingKey}, Attributes: attributes,
		FirstDequeue: m.FirstAttempt, Uncounted: m.Uncounted, Salt: api.SaltIn(m.UUID),
	}, nil
}

// settle calls the function for the single handle in a request from package push, and converts the result to a reply.
func (a *Agent) settle(handles []api.Handle, call func(handle string) error) (*api.Reply, error) {
	err := call(handles[0].String())
	if errors.Is(err, client.ErrHandleInvalid) {
		return &api.Reply{Errors: []*api.Error{api.ErrHandleInvalid}}, nil
	}
	if err != nil {
		return nil, translate(err)
	}
	return &api.Reply{Errors: []*api.Error{nil}}, nil
}

// translate converts client errors to the errors that package push distinguishes.
func translate(err error) error {
	switch {
	case errors.Is(err, client.ErrTooMany):
		return api.ErrTooMany
	case errors.Is(err, client.ErrNotSubscribed), errors.Is(err, client.ErrTopicNotExist):
		return api.ErrQueueNotExist
	case client.OutcomeOf(err) == client.Unknown:
		return fmt.Errorf("%w: %w", api.ErrUnknownOutcome, err)
	}
	return err
}
