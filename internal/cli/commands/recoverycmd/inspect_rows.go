package recoverycmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/ops/inspect"
)

// overviews shows one line for each replica.
func (in *inspector) overviews(n *inspect.Node, out func(*inspectSection) error) error {
	sec := &inspectSection{Dir: n.Dir, title: fmt.Sprintf("%s: %s", n.Dir, describeNodeIdentity(n))}
	sec.header = []string{"SET", "STATE", "LOG ENTRIES", "COMMIT INDEX", "TERM", "SNAPSHOT INDEX", "SNAPSHOT TIME", "LOG", "ARCHIVE", "MESSAGE INDEX", "REPLICAS ON"}
	rows := []inspect.Overview{}
	for _, d := range n.Sets {
		if !in.wants(d) {
			continue
		}
		s := n.Open(d)
		o := s.Overview()
		s.Close()
		rows = append(rows, o)
		sec.table = append(sec.table, []string{
			formatNumber(o.Set), o.State, formatRange(o.First, o.Last), formatNumber(o.Committed), formatNumber(o.Term), formatNumber(o.Snapshot),
			formatUnixMillis(o.SnapshotTime),
			formatFileCount(o.LogFiles, o.LogBytes), formatFileCount(o.ArchiveFiles, o.ArchiveBytes), output.Size(o.RefBytes), nodeList(o.Voters),
		})
		sec.rowProblems = append(sec.rowProblems, o.Problems...)
	}
	sec.Rows = rows
	return out(sec)
}

// checkCensus reports whether a census of live and dead messages is complete. If it is not, it adds a note with the reason.
func (sec *inspectSection) checkCensus(c *inspect.Census, err error) bool {
	if err == nil {
		err = c.Partial
	}
	if err != nil {
		sec.notes = append(sec.notes, "the needed and reclaimable bytes could not be determined reliably: "+err.Error())
	}
	return err == nil
}

func formatFileCount(n int, bytes int64) string {
	if n == 0 {
		return "-"
	}
	if n == 1 {
		return "1 file, " + output.Size(bytes)
	}
	return fmt.Sprintf("%d files, %s", n, output.Size(bytes))
}

func nodeList(ids []api.NodeID) string {
	if len(ids) == 0 {
		return "not known"
	}
	return strings.Trim(strings.Join(strings.Fields(fmt.Sprint(ids)), ", "), "[]")
}

func (in *inspector) segments(_ *inspect.Node, s *inspect.Set, sec *inspectSection) error {
	list, err := s.Segments(in.quick)
	if err != nil {
		return err
	}
	c, err := s.Census()
	if sec.checkCensus(c, err) {
		s.FillUsage(c, list)
	}
	sec.Rows = list
	sec.header = []string{"FILE", "PART OF", "STATE", "FIRST-LAST", "ENTRIES", "SIZE", "WRITTEN", "NEEDED", "RECLAIMABLE"}
	for _, g := range list {
		sec.table = append(sec.table, []string{
			g.File, g.Place, g.State, formatRange(g.First, g.Last), formatNumber(g.Entries), output.Size(g.Size), output.Size(g.Used), formatOptionalSize(g.Live),
			formatOptionalSize(g.Dead),
		})
		sec.rowProblems = append(sec.rowProblems, g.Problems...)
	}
	return nil
}

func (in *inspector) entriesCommand() *cobra.Command {
	var r inspect.Range
	cmd := in.command("entries [DIR]", "entries of the Raft log, as stored in the segment files",
		"Shows entries of the Raft log as they are stored in the segment files: index, term and operations, and for each message its length\n"+
			"and whether its checksum is correct. Message bodies and headers are shown only with --body, because they are your users' data.",
		in.eachSet(func(n *inspect.Node, s *inspect.Set, sec *inspectSection) error { return in.entries(n, s, sec, r) }))
	f := cmd.Flags()
	f.Uint64Var(&r.From, "from", 0, "first log index to show; 0: the oldest entry")
	f.IntVar(&r.Count, "limit", 20, "number of consecutive log indexes to show, starting at --from")
	f.BoolVar(&r.Body, "body", false, "show the bodies and headers of messages")
	return cmd
}

func (in *inspector) entries(n *inspect.Node, s *inspect.Set, sec *inspectSection, r inspect.Range) error {
	names, err := n.Names()
	if err != nil {
		sec.notes = append(sec.notes, "queues are shown by id, because their names cannot be read: "+err.Error())
	}
	list, err := s.Entries(r, names.Of)
	if err != nil {
		return err
	}
	sec.Rows = list
	sec.header = []string{"INDEX", "TERM", "TIME", "NODE", "FILE", "OFFSET", "BYTES", "OPERATIONS"}
	for i := range list {
		e := &list[i]
		what := output.OneLine(e.Summary, 100)
		if e.Replaced {
			what = "replaced: " + what
		}
		sec.table = append(sec.table, []string{
			formatNumber(e.Index), formatNumber(e.Term), formatUnixMillis(e.Time), formatOptionalNode(e.Proposer), e.File, formatNumber(e.Offset),
			formatNumber(e.Bytes), what,
		})
		sec.table = append(sec.table, in.bodies(e, r.Body)...)
		if e.Problem != nil {
			sec.rowProblems = append(sec.rowProblems, *e.Problem)
		}
	}
	return nil
}

// bodies returns table rows for the messages of a log entry: for every message if all is set, and otherwise only for those with a
// wrong checksum.
func (in *inspector) bodies(e *inspect.Entry, all bool) (lines [][]string) {
	for _, o := range e.Ops {
		for _, b := range o.Bodies {
			if b.OK && !all {
				continue
			}
			text := "the checksum is wrong"
			switch {
			case b.OK && b.Bytes != nil:
				text = fmt.Sprintf("%d bytes of binary data; see -o json", b.Length)
			case b.OK:
				text = output.OneLine(b.Text, 100)
			}
			if b.Headers != nil {
				text = output.OneLine(string(b.Headers), output.MaxHeaderChars) + " " + text
			}
			lines = append(lines, []string{"", "", "", "", "", "", formatNumber(b.Length), fmt.Sprintf("slot %d, id %s: %s", b.Slot, b.ID, text)})
		}
	}
	return lines
}

func formatOptionalNode(id api.NodeID) string {
	if id == 0 {
		return "-"
	}
	return formatNumber(id)
}

// snapshots shows the snapshots of a replica.
func (in *inspector) snapshots(_ *inspect.Node, s *inspect.Set, sec *inspectSection) error {
	list := s.Snapshots()
	sec.Rows = list
	sec.header = []string{"FILE", "STATE", "INDEX", "TERM", "TIME", "SIZE", "MESSAGE INDEX"}
	for _, i := range list {
		sec.table = append(sec.table, []string{
			i.File, i.State, formatNumber(i.Index), formatNumber(i.Term), formatUnixMillis(i.Time), output.Size(i.Size), formatFileCount(i.Refs, i.RefBytes),
		})
		sec.rowProblems = append(sec.rowProblems, i.Problems...)
	}
	return nil
}

func (in *inspector) chunksCommand() *cobra.Command {
	var each bool
	cmd := in.command("chunks [DIR]", "message index files, which record where the messages of each queue are stored",
		"Shows and checks the message index files of the newest snapshot. They record where the messages of each queue are stored.\n"+
			"Each file consists of chunks, which --each lists. A run is a sequence of messages that are stored next to each other.",
		in.eachSet(func(n *inspect.Node, s *inspect.Set, sec *inspectSection) error { return in.chunks(n, s, sec, each) }))
	cmd.Flags().BoolVar(&each, "each", false, "show every chunk")
	return cmd
}

// chunkRows are the rows of cmq inspect chunks -o json.
type chunkRows struct {
	Files  []inspect.RefFile `json:"files"`
	Chunks []inspect.Chunk   `json:"chunks"`
}

func (in *inspector) chunks(n *inspect.Node, s *inspect.Set, sec *inspectSection, each bool) error {
	names, err := n.Names()
	if err != nil {
		sec.notes = append(sec.notes, "queues are shown by id, because their names cannot be read: "+err.Error())
	}
	rows := chunkRows{}
	rows.Files, rows.Chunks, err = s.Chunks(names.Of)
	sec.Rows = &rows
	for _, f := range rows.Files {
		sec.rowProblems = append(sec.rowProblems, f.Problems...)
	}
	if !each {
		in.refFiles(rows, sec)
		rows.Chunks = nil
		return err
	}
	sec.header = []string{"FILE", "OFFSET", "STATE", "QUEUE", "DUE", "POSITIONS", "LOG ENTRIES", "RUNS", "MESSAGE BYTES", "CHUNK SIZE"}
	for _, c := range rows.Chunks {
		where, offset := c.File, formatNumber(c.Offset)
		if where == "" {
			where, offset = "(snapshot)", "-"
		}
		positions := fmt.Sprintf("%d-%d", c.Lo, c.Hi-1)
		if c.Hi == 0 {
			positions = fmt.Sprintf("from %d", c.Lo)
		}
		sec.table = append(sec.table, []string{
			where, offset, c.State, c.Queue, formatLane(c.Lane), positions, formatRange(c.First, c.Last), formatNumber(c.Runs), output.Size(int64(c.Bytes)),
			output.Size(c.Size),
		})
	}
	return err
}

// formatLane formats the due time of a lane. The lane of a message group has no due time, and is shown by its first position.
func formatLane(lane int64) string {
	if lane < 0 {
		return "(message ids)"
	}
	if api.IsGroupLane(lane) {
		return fmt.Sprintf("(group at %d)", lane-api.FirstGroupLane)
	}
	return formatUnixMillis(lane)
}

func (in *inspector) refFiles(rows chunkRows, sec *inspectSection) {
	sec.header = []string{"FILE", "STATE", "SIZE", "CHUNKS", "RUNS", "USED BY SNAPSHOTS"}
	for _, f := range rows.Files {
		sec.table = append(sec.table,
			[]string{f.File, f.State, output.Size(f.Size), formatNumber(f.Chunks), formatNumber(f.Runs), strings.Trim(fmt.Sprint(f.Snapshots), "[]")})
	}
	if inSnapshot := len(rows.Chunks); inSnapshot > 0 {
		for _, f := range rows.Files {
			inSnapshot -= f.Chunks
		}
		sec.notes = append(sec.notes, fmt.Sprintf("%d more chunks of the message index are stored in the newest snapshot; --each shows all chunks", inSnapshot))
	}
}

func (in *inspector) archive(_ *inspect.Node, s *inspect.Set, sec *inspectSection) error {
	c, err := s.Census()
	if !sec.checkCensus(c, err) {
		c = nil
	}
	list := s.Archive(in.quick, c)
	sec.Rows = list
	sec.header = []string{"FILE", "FORM", "STATE", "FIRST-LAST", "MESSAGES", "SIZE", "NEEDED", "RECLAIMABLE"}
	for _, f := range list {
		messages := "-"
		if f.Messages != nil {
			messages = formatNumber(*f.Messages)
		}
		sec.table = append(sec.table, []string{
			f.File, f.Form, f.State, formatRange(f.First, f.Last), messages, output.Size(f.Size), formatOptionalSize(f.Live), formatOptionalSize(f.Dead),
		})
		sec.rowProblems = append(sec.rowProblems, f.Problems...)
	}
	return nil
}

// idText returns the id of a queue, subscription or topic in the form that the API uses.
func idText(q *inspect.Queue) string {
	if q.IsHistory() {
		return q.Topic.String()
	}
	if q.Topic != 0 {
		return api.SubscriptionID(q.ID).String()
	}
	return q.ID.String()
}

const queuesHelp = `Shows the queues of every replica set as of the last log entry. Subscriptions are shown as TOPIC/SUBSCRIPTION. NEEDED is the
size of the messages that the queue still stores. RECLAIMABLE is the space in segment files that its deleted and expired messages
still use. Compacted archive files (see "archive") do not record the queue of such a message, so their reclaimable space is shown
as one total below the table. TOPIC/(rewind) is the rewind window of a topic. The command reads all segment files.`

func (in *inspector) queues(n *inspect.Node, s *inspect.Set, sec *inspectSection) error {
	names, err := n.Names()
	if err != nil {
		sec.notes = append(sec.notes, "queues are shown by id, because their names cannot be read: "+err.Error())
	}
	list, census, err := s.Queues(names)
	if err != nil {
		return err
	}
	if census == nil {
		sec.notes = append(sec.notes, "this set holds the metadata and no messages")
		return nil
	}
	sec.Rows = list
	sec.header = []string{"QUEUE", "ID", "SHARD", "READY", "IN FLIGHT", "DELAYED", "REWINDABLE", "MESSAGES", "NEEDED", "RECLAIMABLE"}
	for _, q := range list {
		sec.table = append(sec.table, []string{
			q.Name, idText(&q), formatNumber(q.Shard.Ordinal()), formatNumber(q.Active), formatNumber(q.Inactive), formatNumber(q.Delayed), formatNumber(q.Rewind),
			formatNumber(q.Messages), output.Size(q.Live), output.Size(q.Dead),
		})
		if note := q.DescribeOwnership(); note != "" {
			sec.notes = append(sec.notes, fmt.Sprintf("shard %d of %s %s", q.Shard.Ordinal(), q.Name, note))
		}
	}
	sec.rowProblems = append(sec.rowProblems, census.Lost...)
	sec.checkCensus(census, nil)
	sec.notes = append(sec.notes, fmt.Sprintf("counted as of log entry %d; disk space that is reclaimable in archive files: %s", census.Applied, output.Size(s.DeadInArchive(census))))
	if census.MissingMessages > 0 {
		sec.notes = append(sec.notes, fmt.Sprintf("%d messages are missing from this replica's files: the node fetches them from the other replicas", census.MissingMessages))
	}
	return nil
}
