package cmqhttp

import (
	"context"
	"strconv"

	"github.com/opencmq/cmq/internal/api"
)

// traceMessage returns the recorded events of a message. It is an extension.
func (c *call) traceMessage(ctx context.Context) error {
	all, err := c.authorizeAccount()
	if err != nil {
		return err
	}
	text, err := c.required("msgId")
	if err != nil {
		return err
	}
	id, ok := api.ParseMsgID(string(text))
	if !ok || id == 0 {
		return api.ErrParameterRange("msgId")
	}
	if err := c.backend().IDSalts().CheckOrigin(string(text)); err != nil {
		return err
	}
	trace, err := c.backend().Trace(ctx, all, id, c.copiesIn("msgId")...)
	if err != nil {
		return err
	}
	steps, copies := []tracedStep{}, []tracedCopy{}
	for _, s := range trace.Steps {
		step := tracedStep{
			Time: s.Time, Event: s.Kind, tracedPlace: placeOf(s.At), By: s.By, Count: s.Count, Until: s.Until, Reason: s.Cause, Text: s.Text, Nodes: s.Nodes,
			OtherSite: s.OtherSite,
		}
		if s.Related != 0 {
			step.Related = s.Related.String()
		}
		if s.Kind == api.StepArrived {
			step.From = placeOf(s.Other)
		} else {
			step.To = placeOf(s.Other)
		}
		steps = append(steps, step)
	}
	for _, p := range trace.Copies {
		copies = append(copies, tracedCopy{placeOf(p.At), p.State, p.Until, p.By})
	}
	c.envelope(nil)
	c.key("complete")
	c.out = strconv.AppendBool(c.out, !trace.Incomplete)
	if trace.OtherSiteMissing {
		c.key("otherSiteMissing")
		c.out = strconv.AppendBool(c.out, true)
	}
	c.key("eventList")
	c.out = append(c.out, api.ASCII(api.Payload(steps))...)
	c.key("stateList")
	c.out = append(c.out, api.ASCII(api.Payload(copies))...)
	return nil
}

type tracedPlace struct {
	Queue        string `json:"queueName,omitempty"`
	Topic        string `json:"topicName,omitempty"`
	Subscription string `json:"subscriptionName,omitempty"`
	Destination  string `json:"destination,omitempty"`
}

func placeOf(p api.TraceLocation) tracedPlace {
	return tracedPlace{p.Queue, p.Topic, p.Subscription, p.Destination}
}

type tracedStep struct {
	Time  int64        `json:"timeMs"`
	Event api.StepKind `json:"event"`
	tracedPlace
	By      api.CallerInfo `json:"by,omitzero"`
	From    tracedPlace    `json:"from,omitzero"`
	To      tracedPlace    `json:"to,omitzero"`
	Count   int            `json:"count,omitempty"`
	Until   int64          `json:"untilMs,omitempty"`
	Reason  api.Cause      `json:"reason,omitempty"`
	Text    string         `json:"text,omitempty"`
	Nodes   []api.NodeID   `json:"nodes,omitempty"`
	Related string         `json:"relatedMsgId,omitempty"`

	OtherSite bool `json:"otherSite,omitempty"`
}

type tracedCopy struct {
	tracedPlace
	State api.State      `json:"state"`
	Until int64          `json:"untilMs,omitempty"`
	By    api.CallerInfo `json:"by,omitzero"`
}
