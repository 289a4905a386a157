//go:build integration

package golden

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/memnet"
)

// replayed is the result of applying a replica's log to its oldest snapshot. A later snapshot cannot vouch for the
// entries at the end of a log, so the record has their result as release 0.9.0 computed it.
type replayed struct {
	Dir    string       `json:"dir"` // of the node, in the archive
	Set    api.SetID    `json:"set"`
	From   uint64       `json:"from"`   // index of the snapshot
	To     uint64       `json:"to"`     // index of the last entry
	Levels [2]api.Level `json:"levels"` // at these indexes

	// Refused has the indexes of the metadata entries with a refused command.
	Refused []uint64 `json:"refused,omitempty"`

	Digest string `json:"digest"` // of the state after the last entry

	// Trail is a hash of the digests after all entries. It shows a difference that a later entry removes from the
	// state, such as in an audit record, which leaves the metadata when its ledger has it.
	Trail string `json:"trail"`
}

// replayLog replays one replica of an archive that is unpacked in root.
func replayLog(t testing.TB, root, dir string, set api.SetID) (replayed, *state) {
	node := filepath.Join(root, dir)
	trail := sha256.New()
	hasOlder := len(snapshotFiles(t, node, set)) > 1
	s := readEach(t, nil, node, set, hasOlder, func(s *state) { trail.Write([]byte(s.digest())) })
	r := replayed{Dir: dir, Set: set, From: s.from, To: s.to, Levels: s.levels, Digest: s.digest()}
	r.Trail = fmt.Sprintf("%x", trail.Sum(nil))
	for _, refusal := range s.refusals {
		r.Refused = append(r.Refused, refusal.index)
	}
	return r, s
}

// idsIn returns the ids of the first account's queues, topics and subscriptions, in the form of record.IDs.
func idsIn(table *meta.Table) map[string]string {
	ids := map[string]string{}
	for _, q := range table.Queues(owner) {
		ids["queue "+q.Name] = q.ID.String()
	}
	for _, topic := range table.Topics(owner) {
		ids["topic "+topic.Name] = topic.ID.String()
		for _, sub := range table.Subscriptions(topic.ID) {
			ids[fmt.Sprint("subscription ", topic.Name, "/", sub.Name)] = sub.ID.String()
		}
	}
	return ids
}

// checkLogs checks that this program applies each log as release 0.9.0 did.
func (v *visitor) checkLogs() {
	for i, want := range v.r.Logs {
		have, s := replayLog(v.t, v.dir, want.Dir, want.Set)
		if i == 0 { // the metadata of the node that answered the clients
			assert.Equal(v.t, v.r.IDs, idsIn(s.table), "the log gives other ids than the clients have seen")
		}
		assert.Equal(v.t, want, have, "the log gives another state")
	}
	if v.t.Failed() {
		v.t.FailNow()
	}
}

// visitLogs checks a cluster whose record has the results of its logs.
func (v *visitor) visitLogs() {
	v.checkLogs()
	v.start(v.r.Time + 1000)
	v.checkRecord()
	v.checkRaised()
}

// visitOldSites checks the data of maker.oldSites. If site 2 returns, the queues change sites before they are drained,
// so their messages come from mirrors that were written at an old level.
func (v *visitor) visitOldSites() {
	v.checkLogs()
	var between memnet.Network
	other := newVisitor(v.t, v.r, filepath.Join(v.dir, "site2"))
	v.dir = filepath.Join(v.dir, "site1")
	other.clock = v.clock
	v.startSite(1, &between)
	if v.r.Pair.Alone {
		v.connect()
	} else {
		other.startSite(2, &between)
		other.connect()
		v.connect()
		require.NoError(v.t, awaitReplicated(v.ctx, v.at))
		v.switchTo("site-1", adminapi.Subject{Name: activeAtSite2})
		v.awaitActiveSites(map[string]string{activeAtSite2: "site-1"})
		v.switchTo("site-2", adminapi.Subject{Name: activeAtSite1})
		v.awaitActiveSites(map[string]string{activeAtSite1: "site-2"})
	}
	v.checkRecord()
	v.checkRaised()
}

// checkRaised checks that the metadata and all sets have reached the floor without an operator, and that a new queue
// with a setting of that level gets an unused id.
func (v *visitor) checkRaised() {
	id, err := v.c.CreateQueue(v.ctx, "after-the-raise", client.Settings{SQSExtensions: new(true)})
	require.NoError(v.t, err)
	require.NotContains(v.t, slices.Collect(maps.Values(v.r.IDs)), id)
	require.NoError(v.t, cluster.Eventually(waitTimeout, func() error {
		levels, err := callAdmin[adminapi.Levels](v.ctx, v.at, adminapi.GetLevels.Path, nil)
		if err == nil && (levels.Level < api.FloorLevel || len(levels.Behind) > 0) {
			err = fmt.Errorf("the floor is not in force: %s", toJSON(levels))
		}
		return err
	}))
}
