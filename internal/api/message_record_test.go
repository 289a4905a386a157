package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRecordHasTheIDThatTheSenderGot(t *testing.T) {
	id := NewMsgID(1, 2, 3)
	ofCopy := FormatUUID(0xcc0123456789<<16, uint64(id))
	for name, row := range map[string]struct {
		fields MessageFields
		want   string
	}{
		"sent by a CMQ client":       {MessageFields{}, id.String()},
		"sent by an SQS client":      {MessageFields{Sender: "1", UUID: id.UUID(0)}, id.UUID(0)},
		"published by a CMQ client":  {MessageFields{UUID: ofCopy}, id.String()},
		"published by an SNS client": {MessageFields{Sender: "1", UUID: ofCopy}, id.TopicUUID(0)},
	} {
		record := NewMessageRecord(id.String(), "x", row.fields)
		require.Equal(t, row.want, record.SenderID(), name)
	}
}
