package route

import (
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

var listOfSend = api.Reply{Positions: []uint64{2, 3, 4}}

// otherSlots has the fields that share the base, the queue or the list of a reply. sameBytes is the reply to a Send that is encoded
// like the filled field.
var otherSlots = map[string]struct {
	call      api.Call
	sameBytes api.Reply
}{
	"Reply.ChangedQueue":    {new(api.Meta), api.Reply{Destination: 1}},
	"Reply.Floor":           {&api.Handover{Step: api.StepRetire}, api.Reply{CompleteBelow: 1}},
	"Reply.Copy":            {&api.Handover{Step: api.StepPrepareCopy}, api.Reply{CompleteBelow: 1}},
	"Reply.MembersComplete": {new(api.AgentHeartbeat), api.Reply{CompleteBelow: 1}},
	"Reply.Feed":            {new(api.Export), api.Reply{Positions: []uint64{2, 3}}},
	"Reply.LaneEnds":        {&api.Handover{Step: api.StepPrepareCopy}, listOfSend},
	"Reply.Sequences":       {new(api.Publish), listOfSend},
	"Reply.NextTransfers":   {new(api.Spread), listOfSend},
	"Reply.Loads":           {new(api.ListLoads), listOfSend},
	"Reply.Meters":          {new(api.ReadMeters), listOfSend},
	"Reply.BodySizes":       {new(api.ReadForReport), listOfSend},
	"Reply.Restored":        {new(api.Rewind), listOfSend},
	"Reply.Removed":         {new(api.Discard), listOfSend},
}

func TestFieldsThatShareASlotKeepTheReleasedBytes(t *testing.T) {
	for name, slot := range otherSlots {
		var want api.Reply
		new(values).fill(reflect.ValueOf(&want).Elem().FieldByName(strings.TrimPrefix(name, "Reply.")))
		data := encodeAnswer(slot.call, &want, nil)
		require.Equal(t, encodeAnswer(send, &slot.sameBytes, nil), data, name)
		got, err := decodeAnswer(slot.call, data)
		require.NoError(t, err)
		require.Equal(t, &want, got, name)
	}
}
