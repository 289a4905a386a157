package meta

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

// releasedLabels has, by tag, the labels in test/golden/bytes.txt that do not follow the name of the Go type. A released label never changes,
// so a command gets an entry here when its type is renamed.
var releasedLabels = map[byte]string{
	6: "Unbind", 7: "Done", 16: "Raise", 19: "UseKeys", 20: "HoldSeals", 21: "Reseal", 23: "Reshape", 24: "Reshaped", 28: "MakeSet", 29: "MadeSet",
	30: "DropSet", 31: "ExpectNode", 38: "GiveKey", 42: "LimitAccount", 48: "Forget", 49: "By", 50: "NoteRequests", 51: "AuditAccount", 63: "Relocated",
}

func TestBytes(t *testing.T) {
	examples := map[string]int{}
	for _, c := range commands() {
		label := cmp.Or(releasedLabels[typeOf(c).tag], typeName(c))
		examples[label]++
		golden.Bytes(t, fmt.Sprintf("command %s of the controller, example %d", label, examples[label]), commandVersion, Encode(c))
	}
	for level := api.ClusterLevel(api.FirstLevel); level <= api.NewestLevel; level++ {
		golden.Bytes(t, "batch of the controller", level, EncodeBatch(level, 11, 12, 13, [][]byte{{1, 2}, {3}}))
	}
	s := populatedState(t)
	snapshot := s.Encode()
	golden.Bytes(t, "image of the controller", snapshot[4], snapshot)
	s.Apply(&RaiseLevel{api.Level2}, start+7)
	s.Apply(&SetQuotas{2, Quotas{6, 7, 8, time.Hour, 2 * time.Hour}}, start+8)
	s.Apply(&PutKey{api.AccessKey{ID: "new", Secret: "s", Owner: owner, Enabled: true}}, start+9)
	s.Apply(&RecordKeyUse{[]string{"new"}}, start+10)
	s.Apply(&SetEncryptionKeys{2, []string{"a", "b"}}, start+11)
	s.Apply(&SetClock{-5}, start+12)
	set := s.Table().Sets()[1]
	s.Apply(&SetReplicas{set.ID, set.Replicas, set.Replicas[1:]}, start+13)
	s.Apply(&DrainNode{set.Replicas[0], true, 0, true}, start+14)
	s.Apply(&SetZone{set.Replicas[0], "z"}, start+15)
	s.Apply(&CreateSet{[]NodeIncarnation{{set.Replicas[1], 50}}}, start+16)
	s.Apply(&AbortSetCreation{s.pendingSet.Set}, start+17)
	s.Apply(&CreateSet{[]NodeIncarnation{{set.Replicas[1], 50}, {set.Replicas[2], 60}}}, start+18)
	s.Apply(&ReportReplicaCreated{s.pendingSet.Set, NodeIncarnation{set.Replicas[1], 50}}, start+19)
	addSecondAccount(t, s)
	for _, c := range alarmCommands()[:7] {
		s.Apply(c, start+20)
	}
	snapshot = s.Encode()
	golden.Bytes(t, "image of the controller", snapshot[4], snapshot)
	queue := EncodeQueue(s.Table().Queue(owner, "source"))
	golden.Bytes(t, "settings of a queue", queue[0], queue)
	news := s.Table().Topic(owner, "news")
	topic := EncodeTopic(news, s.Table().Subscription(news.ID, "reader"))
	golden.Bytes(t, "settings of a topic", topic[0], topic)
	golden.Bytes(t, "facts for the other site", featureSites, EncodeGlobalRecords(s.Table().GlobalRecords()))

	moving := relocated(t).Table()
	snapshot, queue, topic = moving.Encode(), EncodeQueue(moving.Queue(owner, "q")), EncodeTopic(moving.Topic(owner, "t"), nil)
	golden.Bytes(t, "image of the controller amid relocations", snapshot[4], snapshot)
	golden.Bytes(t, "settings of a relocated queue", queue[0], queue)
	golden.Bytes(t, "settings of a relocated topic", topic[0], topic)
}
