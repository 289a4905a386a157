package doctor

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/ops/inspect"
	"github.com/opencmq/cmq/internal/store/segment"
)

// consequences has the Means text of a finding for each kind of problem.
var consequences = map[inspect.Kind]string{
	inspect.Damaged:    "The data on the disk differs from the data that was written. The disk may be failing.",
	inspect.Missing:    "The file was deleted, or was lost by the disk or when the directory was copied.",
	inspect.Foreign:    "The file was copied here from another node, replica set or cluster. The node refuses to start with this directory, and changes nothing.",
	inspect.Newer:      "A newer version of cmq wrote the file. This version refuses to start with this directory, and changes nothing.",
	inspect.Unfinished: "The node was stopped while it was creating this replica, or the directory was emptied.",
	inspect.Unreadable: "The operating system cannot read the file or denies access to it, so it was not checked.",
	inspect.Diverged:   "Replicas that apply the same log must reach the same state, so this node's memory or CPU has failed, or cmq has a bug. The replica is out of service until it has copied the state of the other replicas.",
	inspect.Torn:       "A crash interrupted a write. That write was never acknowledged, so no acknowledged data is lost.",
}

// replica holds the facts about a replica that determine the advice for its damage.
type replica struct {
	voters  []api.NodeID // of the set; empty if unknown
	refused error        // why the node would refuse to start with this replica; nil: it would start
	names   *inspect.Names
}

// adviceLastCopies is the advice for the case that the other replicas cannot help.
const adviceLastCopies = "If a majority of the replica set's disks are permanently lost, the remaining disks may have the last copy of the data: delete nothing, and run cmq recover on the remaining data directories."

// adviceOldCopies is the advice for the case that the only replica of a set is lost.
const adviceOldCopies = "If that disk is permanently lost, delete nothing: stop the other nodes and run cmq recover, which shows whether they have outdated copies of the data."

// judgeOnlyCopies reports the sets that have their only replica on this node, in a cluster of several nodes.
func judgeOnlyCopies(subject string, sets []api.SetID) []Finding {
	if len(sets) == 0 {
		return nil
	}
	return []Finding{{Warning, subject, fmt.Sprintf("this node has the only copy of replica %s", api.NameSets(sets)), "Set 0 stores the list of all queues, and every other set stores the messages of some queues. If this disk is lost, that data is lost, and probably all queues of the cluster with it. No other node can restore it.",
		"Never empty or delete the data directory. To replace the disk, stop the node and copy the whole directory to the new disk. Create backups with cmq backup. " +
			"Three replicas need three nodes; start the missing nodes with empty data directories: docs/operate/cluster.md."}}
}

// judgeRefusal reports the damage that keeps the node from starting, if the set has no other replica. With other replicas, the
// finding for the problem itself is enough.
func (r *replica) judgeRefusal() []Finding {
	var damage *segment.DamageError
	if len(r.voters) != 1 || !errors.As(r.refused, &damage) {
		return nil
	}
	return []Finding{{Error, fileAndOffset(damage.File, damage.Offset), damage.Why, "The node refuses to start, and changes nothing, because it would lose acknowledged data.", sentence(damage.Fix)}}
}

func fileAndOffset(file string, offset int64) string {
	if offset == 0 {
		return file
	}
	return fmt.Sprintf("%s at offset %d", file, offset)
}

// judge converts a problem in one of the replica's files to a finding.
func (r *replica) judge(p inspect.Problem) Finding {
	f := Finding{Level: Error, Subject: fileAndOffset(p.File, p.Offset), What: p.What, Means: consequences[p.Kind], Do: p.Fix}
	switch {
	case p.Kind == inspect.Torn:
		f.Level = Warning
	case p.SelfHeals:
		f.Level, f.Do = Warning, "Start the node: "+p.Fix+". Check the disk (dmesg, smartctl)."
	case p.Kind == inspect.Unfinished:
		f.Level, f.Do = Warning, "If the node never had data of this replica set, no action is needed. Otherwise restore the directory, or start the node so that it copies the data from the other replicas. "+adviceLastCopies
	case p.Kind == inspect.Unreadable && p.Fix != "":
		f.Means = "The file is not damaged, but it cannot be read without its key."
	case p.Kind == inspect.Unreadable:
		f.Do = "Run cmq doctor as the user that runs the node. Check the system log for disk errors."
	case p.Positions != nil && len(r.voters) == 1:
		r.judgeReferences(&f, p)
	case p.Kind == inspect.Diverged && len(r.voters) > 1:
		f.Do = "Start the node: it copies the state from the other replicas. Test the memory of this node (memtest86+, edac-util), and report a bug with the node's log."
	case p.Kind == inspect.Damaged || p.Kind == inspect.Missing || p.Kind == inspect.Diverged:
		f.Do = r.adviceForDamage()
	}
	f.Do = sentence(f.Do)
	return f
}

// judgeReferences fills in the consequences and the advice when the only replica of a set has lost references.
func (r *replica) judgeReferences(f *Finding, p inspect.Problem) {
	where, queue := r.positions(p.Positions)
	f.What += "; this part of the message index covers " + where
	name := filepath.Base(p.File)
	f.Do = fmt.Sprintf("Stop the node and put %s back from a backup copy of this data directory. An index file never changes after it is written, so any copy of it is correct, and the node "+
		"verifies the copy. ", name)
	if p.WholeFile {
		f.Means = "The node cannot locate these messages. It starts and waits for the file: a consumer that receives one of the messages gets an error, and the message is tried " +
			"again after its visibility timeout. The messages are not lost yet, because their bodies stay in the log and archive files as long as they are in their queue."
		f.Do += fmt.Sprintf("If you have no copy of the file, create an empty file %s.lost in the same directory. These messages of %s are then deleted when a consumer would receive them, and later messages are delivered normally.", name, queue)
	} else {
		f.Means = "The node cannot locate these messages. It deletes each when a consumer would receive it, counts it as quarantined, and continues with the next message. " +
			"Until then, the message's body stays on the disk."
		f.Do += fmt.Sprintf("If you have no copy of the file, start the node: %s will continue without these messages.", queue)
	}
	f.Do += " Check the disk (dmesg, smartctl)."
}

// positions describes a range of queue positions in words, and also returns the words for its queue or queues.
func (r *replica) positions(p *inspect.Positions) (where, queue string) {
	queue = "queue " + r.names.Of(p.Shard)
	hi := "the end"
	if p.Hi != math.MaxUint64 {
		hi = fmt.Sprint(p.Hi - 1)
	}
	switch {
	case p.Shard != p.LastShard:
		if p.LastShard != math.MaxUint64 {
			return fmt.Sprintf("delayed or grouped messages of the queues from %s to %s", r.names.Of(p.Shard), r.names.Of(p.LastShard)), "these queues"
		}
		return fmt.Sprintf("delayed or grouped messages of %s and of the queues that were created after it", r.names.Of(p.Shard)), "these queues"
	case p.Lane < 0: // the block begins with the index of their ids
		return "delayed or grouped messages of " + queue, queue
	case api.IsGroupLane(p.Lane) && p.Lane == p.LastLane:
		return fmt.Sprintf("positions %d to %s of a message group of %s", p.Lo, hi, queue), queue
	case api.IsGroupLane(p.Lane):
		return "messages of several groups of " + queue, queue
	case p.LastLane >= api.FirstGroupLane:
		return fmt.Sprintf("delayed messages of %s that are due at %s or later, and messages of its groups", queue, due(p.Lane)), queue
	case p.Lane != p.LastLane:
		return fmt.Sprintf("delayed messages of %s that are due between %s and %s", queue, due(p.Lane), due(p.LastLane)), queue
	case p.Lane != 0:
		return fmt.Sprintf("positions %d to %s of the delayed messages of %s that are due at %s", p.Lo, hi, queue, due(p.Lane)), queue
	}
	return fmt.Sprintf("positions %d to %s of %s", p.Lo, hi, queue), queue
}

func due(lane int64) string { return time.UnixMilli(lane).UTC().Format(time.RFC3339) }

// sentence capitalizes text and adds a full stop, unless text already ends with one.
func sentence(text string) string {
	if text == "" || strings.HasSuffix(text, ".") {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:] + "."
}

// adviceForDamage returns the advice for lost data, which depends on the number of replicas.
func (r *replica) adviceForDamage() string {
	switch len(r.voters) {
	case 0:
		return "If the replica set has other replicas, start the node: it fetches the lost data from them. If this is the only replica, restore the directory from a backup instead. Check the disk (dmesg, smartctl)."
	case 1:
		if r.refused == nil {
			return "This is the only replica of its set, so only a backup can restore the damaged messages. To continue without them, start the node: it deletes each when a consumer would receive it. Check the disk (dmesg, smartctl)."
		}
		return "This is the only replica of its set, so no other node has the data: restore the directory from a backup. Check the disk (dmesg, smartctl)."
	}
	return "Start the node: it fetches the lost data from the other replicas. If damage occurs again, move the node to another disk."
}
