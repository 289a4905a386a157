package transfer

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// wrapper converts a body to three placeholder bytes followed by the body, and counts the shared conversions.
type wrapper struct{ conversions int }

// destination is the queue with this id. It is on the set of the outboxes, and its text is its id.
func (w *wrapper) destination(queue api.QueueID) Destination {
	text := fmt.Sprintf("%03d", queue)
	wrap := func(prefix string, m *api.Message) Converted {
		return Converted{Body: append([]byte(prefix), m.Body...), Changed: true, Size: len(m.Body)}
	}
	return Destination{
		Set: 1, Shard: queue.Shard(0), MaxMsgSize: 10, FailFast: true,
		Convert: func(m *api.Message) (Converted, error) { return wrap(text, m), nil },
		Shared: &Shared{Form: "form", Text: text, Convert: func(m *api.Message) (Converted, error) {
			w.conversions++
			return wrap("...", m), nil
		}},
	}
}

// found returns an outbox that has listed messages of these sizes, and its next step.
func found(to Destination, sizes ...int) (*Source, Step) {
	s := &Source{Set: 1, Shard: 5, Outbox: true}
	s.Begin()
	s.Answered(transferList(0, sizes...), nil)
	return s, s.Found(to, true)
}

func TestQueuesShareOneConvertedMessage(t *testing.T) {
	var w wrapper
	var offers []*Offer
	for queue := range api.QueueID(maxSubstitutions + 1) {
		_, step := found(w.destination(queue+1), 1, 1)
		offers = append(offers, step.Offer)
	}
	l := Pack(offers)
	call := l.Request().Call.(*api.Spread)
	require.Equal(t, []int{2, 2, maxSubstitutions}, []int{w.conversions, len(call.Bodies), len(call.Shares)})
	require.Equal(t, offers[maxSubstitutions:], l.Deferred)
	for _, share := range call.Shares {
		m := api.Message{Body: call.Bodies[1], Attributes: call.Attributes[1]}
		m.Substitute(share.Shard.Queue())
		require.Equal(t, fmt.Sprintf("%03d\x00", share.Shard.Queue()), string(m.Body))
	}
}

func TestOffersThatCannotShareAMessageWait(t *testing.T) {
	for name, change := range map[string]func(*Destination){
		"another form":         func(to *Destination) { to.Shared.Form = "other" },
		"another maximum size": func(to *Destination) { to.MaxMsgSize++ },
		"the same queue":       func(to *Destination) { to.Shard = api.QueueID(1).Shard(1) },
	} {
		var w wrapper
		other := w.destination(2)
		change(&other)
		_, first := found(w.destination(1), 1)
		_, second := found(other, 1)
		require.Equal(t, []*Offer{second.Offer}, Pack([]*Offer{first.Offer, second.Offer}).Deferred, name)
	}
}

func TestRefusedMessageReturnsToItsOutbox(t *testing.T) {
	to := new(wrapper).destination(1)
	_, step := found(to, 1, 11, 1)
	require.Equal(t, []uint16{0}, Pack([]*Offer{step.Offer}).Parts[0].Indexes, "the batch ends before the message")

	s, step := found(to, 11, 1)
	l := Pack([]*Offer{step.Offer})
	require.Empty(t, l.Parts)
	require.Equal(t, []*Offer{step.Offer}, l.Unshared)
	require.Equal(t, "list 0 at 1", describe(s.Offered(0, ErrUnshared)))
	s.Answered(transferList(0, 11, 1), nil)
	require.Equal(t, "forget 8 at 1", describe(s.Found(to, true)), "the outbox gives the message up")
	s.Answered(&api.Reply{}, nil)
	s.Answered(transferList(0, 1), nil)
	require.Equal(t, "offer 1 to set 1", describe(s.Found(to, true)))
}

func TestDelayedQueueGetsItsOwnCopy(t *testing.T) {
	to := new(wrapper).destination(1)
	to.Delay = 1
	_, step := found(to, 1)
	require.Equal(t, "001\x00", string(step.Request.Call.(*api.Spread).Bodies[0]))
}
