package doctor

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/ops/inspect"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Directory checks the data directory of a stopped node, or the directories of a cluster of cmq dev. marks are the free-space
// thresholds from the node's configuration; zero values select the node's defaults. An error means that nothing could be checked.
func Directory(fsys vfs.FS, dir string, marks datadir.Thresholds) ([]Report, error) {
	nodes, err := inspect.Find(fsys, dir)
	if err != nil {
		return nil, err
	}
	var reports []Report
	for _, n := range nodes {
		c := &directoryCheck{fs: fsys, node: n, marks: marks, r: Report{Subject: n.Dir}}
		c.run()
		c.r.finish()
		reports = append(reports, c.r)
	}
	return reports, nil
}

// directoryCheck is one check of a node's data directory.
type directoryCheck struct {
	fs         vfs.FS
	node       *inspect.Node
	marks      datadir.Thresholds
	onlyCopies []api.SetID // sets of which this node has the only replica
	r          Report
}

func (c *directoryCheck) run() {
	n := c.node
	if n.PID != 0 {
		c.r.Unchecked = append(c.r.Unchecked, fmt.Sprintf("process %d is using the directory, so its files cannot be checked: check the running node with cmq doctor --admin, or stop the node first (cmq inspect also works while the node runs)", n.PID))
		return
	}
	c.identity()
	c.space()
	var sets []string
	for _, d := range n.Sets {
		c.set(d)
		sets = append(sets, fmt.Sprint(d.ID))
	}
	c.expectedReplicas()
	c.otherHeaders()
	if names, _ := n.Names(); names.Nodes() > 1 {
		c.r.add(judgeOnlyCopies(n.Dir, c.onlyCopies)...)
	}
	if len(sets) > 0 {
		c.r.Checked = append(c.r.Checked, "checksums of all files, manifest, log segments, snapshots, message index and messages of the replica sets "+strings.Join(sets, ", "))
	}
}

func countNoun(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return fmt.Sprintf("%d %s", n, plural)
}

func (c *directoryCheck) owner() string {
	if c.node.IdentityErr != nil {
		return "an unknown node"
	}
	return fmt.Sprintf("node %d of cluster %q", c.node.Identity.Node, c.node.Identity.Cluster)
}

// identity checks the directory's identity file, and reports files that do not belong to a node.
func (c *directoryCheck) identity() {
	n := c.node
	if tooNew, ok := errors.AsType[*datadir.TooNewError](n.IdentityErr); ok {
		c.r.add(Finding{Error, n.Dir, fmt.Sprintf("the data has feature level %d, which this version of cmq does not support", tooNew.Level),
			"The data is not damaged. A newer version of cmq wrote it, and an older version cannot open it.",
			fmt.Sprintf("Use cmq %s or newer for this directory, also to run cmq doctor.", tooNew.Release)})
	} else if n.IdentityErr != nil {
		name := filepath.Join(n.Dir, datadir.IdentityName)
		c.r.add(Finding{Error, name, strings.TrimPrefix(n.IdentityErr.Error(), name+" "),
			"This file says which node and cluster the directory belongs to. The node does not start without it.",
			fmt.Sprintf("Restore the file from a backup, or write it again as {\"cluster\":NAME,\"node\":NUMBER} with cluster.name and node.id from the node's configuration. To see which node the replicas belong to, run: cmq inspect %s", n.Dir)})
	}
	if len(n.UnknownFiles) > 0 {
		c.r.add(Finding{Warning, n.Dir, "these files do not belong to cmq: " + strings.Join(n.UnknownFiles, ", "),
			"The node ignores them.", "Move them elsewhere, unless you need them here."})
	}
	c.r.Checked = append(c.r.Checked, "identity: "+c.owner())
}

// space checks the free space and the type of the file system.
func (c *directoryCheck) space() {
	s, err := c.fs.Space(c.node.Dir)
	if err != nil {
		c.r.Unchecked = append(c.r.Unchecked, "free space: "+err.Error())
		return
	}
	m := c.marks.For(s.Total)
	c.r.add(judgeSpace(c.node.Dir, diskSpace{s.Total, s.Free, m.Soft, m.Hard, s.Inodes, s.FreeInodes})...)
	c.r.add(judgeFileSystem(c.node.Dir, s.FileSystem)...)
	c.r.Checked = append(c.r.Checked, fmt.Sprintf("free space (%s of %s)", adminapi.Size(s.Free), adminapi.Size(s.Total)))
}

// set checks one replica.
func (c *directoryCheck) set(d inspect.SetDir) {
	s := c.node.Open(d)
	defer s.Close()
	set := replica{voters: s.Voters, refused: s.Refused()}
	if slices.Equal(s.Voters, []api.NodeID{c.node.Identity.Node}) {
		c.onlyCopies = append(c.onlyCopies, d.ID)
	}
	set.names, _ = c.node.Names() // without names, queues are shown by id; problems of set 0 are reported with that set
	c.r.add(set.judgeRefusal()...)
	for _, p := range s.Problems {
		c.r.add(set.judge(p))
	}
	if err := s.Verify(func(p inspect.Problem) { c.r.add(set.judge(p)) }); err != nil {
		c.r.Unchecked = append(c.r.Unchecked, fmt.Sprintf("%s: %v", d.Dir, err))
	}
	c.state(s, &set)
	c.unknownFiles(s)
}

// otherHeaders checks the encryption headers of the files that belong to no replica.
func (c *directoryCheck) otherHeaders() {
	for _, name := range []string{datadir.TracesName, datadir.HistoryName} {
		for _, p := range inspect.HeaderProblems(c.fs, filepath.Join(c.node.Dir, name)) {
			if !p.SelfHeals {
				p.SelfHeals, p.Fix = true, "it continues without the traces or metrics that it cannot read"
			}
			c.r.add(new(replica).judge(p))
		}
	}
}

// state checks that the log can be applied, and that every message that the queues need is in some file.
func (c *directoryCheck) state(s *inspect.Set, set *replica) {
	err := s.Load()
	explained := slices.ContainsFunc(s.Problems, func(p inspect.Problem) bool { return !p.InHeader })
	if err != nil && !explained {
		c.r.add(Finding{Error, s.Dir, err.Error(), "The replica's Raft log cannot be replayed: a node that starts with this directory stops at this log entry.",
			"Use the newest version of cmq that has run with this directory. If that version fails too: " + segment.FixFill + "."})
	}
	census, err := s.Census()
	if err != nil || census.Partial != nil {
		return // already reported
	}
	for _, p := range census.Lost {
		c.r.add(set.judge(p))
	}
	if census.MissingMessages > 0 {
		c.r.add(Finding{Error, s.Dir, fmt.Sprintf("%s that the queues still need %s missing from this replica's files", countNoun(int(census.MissingMessages), "message", "messages"), isAre(census.MissingMessages)),
			"The messages are lost on this node. When a consumer receives such a message, the node fetches it from another replica, if any replica has it.", set.adviceForDamage()})
	}
}

func isAre(n uint64) string {
	if n == 1 {
		return "is"
	}
	return "are"
}

func (c *directoryCheck) unknownFiles(s *inspect.Set) {
	foreign, leftovers, err := s.UnknownFiles()
	if err != nil {
		c.r.Unchecked = append(c.r.Unchecked, fmt.Sprintf("%s: %v", s.Dir, err))
	}
	if len(leftovers) > 0 { // not a finding, because the operator need not act
		c.r.Checked = append(c.r.Checked, fmt.Sprintf("set %d: temporary files of interrupted work, which the node deletes or reuses: %s", s.ID, strings.Join(leftovers, ", ")))
	}
	if len(foreign) > 0 {
		c.r.add(Finding{Warning, s.Dir, "these files are not part of the replica: " + strings.Join(foreign, ", "),
			"The node ignores them, but they use disk space.", "Move them elsewhere, unless they were put here on purpose."})
	}
}

// expectedReplicas checks that the directory has every replica that the metadata places on this node.
func (c *directoryCheck) expectedReplicas() {
	if c.node.IdentityErr != nil {
		return
	}
	names, err := c.node.Names()
	if err != nil {
		return // already reported as findings of set 0
	}
	for _, s := range names.Sets() {
		has := slices.ContainsFunc(c.node.Sets, func(d inspect.SetDir) bool { return d.ID == s.ID })
		if has || !slices.Contains(s.Replicas, c.node.Identity.Node) {
			continue
		}
		c.r.add(Finding{Error, datadir.SetDir(c.node.Dir, s.ID), fmt.Sprintf("the directory of replica set %d is missing, although this node should have a replica of that set", s.ID),
			"The data that this node had stored for the replica set is missing.", adviceForLostReplica(s.Replicas)})
	}
}

func adviceForLostReplica(replicas []api.NodeID) string {
	if len(replicas) == 1 {
		return "This is the only replica: restore the directory from a backup before you start the node. Otherwise the replica set starts without its data."
	}
	return "If you still have the directory, put it back. Otherwise start the node: it copies the data from the other replicas, and does not vote until the copy is complete. Do this on one node at a time. " + adviceLastCopies
}
