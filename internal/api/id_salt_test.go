package api

import (
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSaltedUUIDsDifferAndCanBeParsed(t *testing.T) {
	id, seen := NewMsgID(MaxSetID, 7, 3), map[string]bool{}
	require.Equal(t, "c1123456-7000-40ff-80f0-000000007003", id.UUID(0x1234567))
	require.Equal(t, "cd123456-7aaa-4fff-8df0-000000007003", IDSalt(0x1234567).copyUUID(id, 0x2aabcd))
	for _, salt := range []IDSalt{0, NewIDSalt(0), NewIDSalt(math.MaxUint64), 1<<saltBits - 1} {
		uuids := []string{id.UUID(salt), salt.AddTo(id.TopicUUID(0))}
		for queue := range QueueID(200) {
			m := Message{ID: id, Attributes: (&MessageAttributes{Sender: "1", Copy: SharedCopy}).Pack().InQueue(queue)}
			require.Equal(t, id.TopicUUID(salt), m.Record(salt).PublishedID)
			require.True(t, m.isOtherCopy(uuids[len(uuids)-1:]))
			uuids = append(uuids, m.UUID(salt))
			require.False(t, m.isOtherCopy(uuids[len(uuids)-1:]))
		}
		require.Equal(t, uuids[2:], CopyUUIDs(strings.Join(uuids, ",")))
		for _, uuid := range uuids {
			require.Regexp(t, `^\w{8}-\w{4}-4\w{3}-[89ab]\w{3}-\w{12}$`, uuid)
			parsed, ok := ParseMsgID(strings.ToUpper(uuid))
			require.True(t, ok && parsed == id && !seen[uuid], uuid)
			seen[uuid] = true
		}
	}
}

func TestNewIDRangeLeavesEarlierIDsAlone(t *testing.T) {
	third, _ := SiteID(3).SetRange()
	salts := IDSalts{{Salt: 1, Site: 3}, {Salt: 2, Site: 3, Block: 1}, {Salt: 3, Site: 1, After: map[SetID]uint64{1: 50}}}
	for id, want := range map[MsgID]IDSalt{
		NewMsgID(1, 50, 9): 0, NewMsgID(1, 51, 0): 3, NewMsgID(2, 2, 0): 3,
		NewMsgID(third, 2, 0): 1, NewMsgID(third, IndexBlock(1).Start()+2, 0): 2,
	} {
		require.Equal(t, want, salts.Of(id), id)
	}
}
