package recoverycmd

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/ops/inspect"
)

// inspector holds the options of the cmq inspect commands, and runs them.
type inspector struct {
	app   *app.App
	dir   string
	set   int // -1: all
	node  uint64
	quick bool
}

// inspectSection is the output for one node, or for one of its replicas.
type inspectSection struct {
	Node     api.NodeID        `json:"node"` // 0: not known
	Cluster  string            `json:"cluster"`
	Dir      string            `json:"dir"`
	Process  int               `json:"process,omitempty"` // the id of the process that uses the directory
	Set      *api.SetID        `json:"set,omitempty"`
	Rows     any               `json:"rows"`
	Problems []inspect.Problem `json:"problems,omitempty"` // problems found when the directory was opened, and problems of rows that are not shown

	title       string
	header      []string
	table       [][]string
	rowProblems []inspect.Problem // problems of the rows, printed below the table
	notes       []string          // printed last
}

const inspectHelp = `DIR is the data_dir of a node, the --data-dir of cmq dev, or the directory of one replica (set-001). The default is
CMQ_DATA_DIR. The command never writes or locks anything, so the node may keep running. In that case the output may be slightly
out of date, and a write in progress is shown as an unfinished write.

Damaged data is reported with its file and offset, and all readable data is still shown. "cmq doctor" says what to do about damage.`

// Inspect builds cmq inspect.
func Inspect(a *app.App) *cobra.Command {
	in := &inspector{app: a}
	cmd := in.command("inspect [DIR]", "show the contents of a data directory, without changing it",
		"Shows an overview of the nodes and replicas in a data directory. The subcommands show details.", in.overviews)
	cmd.AddCommand(
		in.withQuick(in.command("segments [DIR]", "segment files of the Raft log and of the archive", "", in.eachSet(in.segments))),
		in.entriesCommand(),
		in.command("snapshots [DIR]", "snapshots of each replica's state", "", in.eachSet(in.snapshots)),
		in.chunksCommand(),
		in.withQuick(in.command("archive [DIR]", "archive files, which store older messages, with the bytes that are still in use and the bytes that can be freed", "", in.eachSet(in.archive))),
		in.command("queues [DIR]", "queues, with their message counts and disk usage", queuesHelp, in.eachSet(in.queues)),
	)
	return cmd
}

// nodeInspectFunc inspects one node, and passes each section of the output to out.
type nodeInspectFunc func(n *inspect.Node, out func(*inspectSection) error) error

func (in *inspector) command(use, short, long string, look nodeInspectFunc) *cobra.Command {
	if long == "" {
		long = "Shows " + short + "."
	}
	cmd := &cobra.Command{Use: use, Short: short, Long: long + "\n\n" + inspectHelp, Args: cmdline.MaxArgs("DIR")}
	f := cmd.Flags()
	f.IntVar(&in.set, "set", -1, "show only the replica set with this number; -1 shows all sets")
	f.Uint64Var(&in.node, "node", 0, "show only the node with this id, in a cmq dev cluster; 0 shows all nodes")
	app.StorageKeyFlags(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		in.dir = in.app.Env("CMQ_DATA_DIR")
		if len(args) > 0 {
			in.dir = args[0]
		}
		return in.run(look)
	}
	return cmd
}

func (in *inspector) withQuick(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&in.quick, "quick", false, "read only the headers and indexes of files, and do not verify the data in the files")
	return cmd
}

// run inspects every selected node.
func (in *inspector) run(look nodeInspectFunc) error {
	nodes, err := in.nodes()
	if err != nil {
		return err
	}
	sections := []*inspectSection{}
	for _, n := range nodes {
		in.warn(n)
		err := look(n, func(s *inspectSection) error {
			s.Node, s.Cluster, s.Process = n.Identity.Node, n.Identity.Cluster, n.PID
			if in.app.Output == "json" {
				sections = append(sections, s)
				return nil
			}
			return in.print(s)
		})
		if err != nil {
			return err
		}
	}
	if in.app.Output == "json" {
		return in.app.Show(sections, nil, nil)
	}
	return nil
}

// warn prints the warnings that apply to the whole directory.
func (in *inspector) warn(n *inspect.Node) {
	if n.PID != 0 {
		fmt.Fprintf(in.app.Stderr, "cmq: process %d is using %s: files change while they are read, so the output may be slightly out of date\n", n.PID, n.Dir)
	}
	if n.IdentityErr != nil {
		fmt.Fprintf(in.app.Stderr, "cmq: %v\n", n.IdentityErr)
	}
}

// print prints a section as a table, followed by its problems and notes.
func (in *inspector) print(s *inspectSection) error {
	out := in.app.Stdout
	if _, err := fmt.Fprintln(out, s.title); err != nil {
		return err
	}
	switch {
	case len(s.table) > 0:
		if err := output.Table(in.app.Stdout, s.header, s.table); err != nil {
			return err
		}
	case s.header != nil:
		fmt.Fprintln(out, "(none)")
	}
	reported := map[inspect.Problem]bool{}
	for _, p := range append(slices.Clone(s.Problems), s.rowProblems...) {
		q := p
		q.Fix = "" // the same problem may be found twice
		if reported[q] {
			continue
		}
		reported[q] = true
		fmt.Fprintf(out, "%s: %s\n", p.Kind, p)
		if p.Fix != "" {
			fmt.Fprintf(out, "    %s\n", p.Fix)
		}
	}
	for _, n := range s.notes {
		fmt.Fprintln(out, n)
	}
	_, err := fmt.Fprintln(out)
	return err
}

// nodes returns the nodes that DIR and --node select.
func (in *inspector) nodes() ([]*inspect.Node, error) {
	if in.dir == "" {
		return nil, exit.Usagef("no data directory: pass DIR or set CMQ_DATA_DIR")
	}
	fsys, err := in.app.Unlock("", in.dir)
	if err != nil {
		return nil, err
	}
	all, err := inspect.Find(fsys, in.dir)
	if err != nil {
		return nil, err
	}
	var nodes []*inspect.Node
	found := false
	for _, n := range all {
		if in.node != 0 && uint64(n.Identity.Node) != in.node {
			continue
		}
		nodes = append(nodes, n)
		for _, s := range n.Sets {
			found = found || in.wants(s)
		}
	}
	switch {
	case len(nodes) == 0:
		return nil, exit.Usagef("%s has no data of node %d", in.dir, in.node)
	case in.set >= 0 && !found:
		return nil, exit.Usagef("%s has no replica of set %d", in.dir, in.set)
	}
	return nodes, nil
}

func (in *inspector) wants(s inspect.SetDir) bool { return in.set < 0 || int(s.ID) == in.set }

// eachSet returns a nodeInspectFunc that opens each selected replica in turn and calls show.
func (in *inspector) eachSet(show func(n *inspect.Node, s *inspect.Set, out *inspectSection) error) nodeInspectFunc {
	return func(n *inspect.Node, out func(*inspectSection) error) error {
		for _, d := range n.Sets {
			if !in.wants(d) {
				continue
			}
			s := n.Open(d)
			sec := &inspectSection{Dir: d.Dir, Set: &d.ID, Problems: s.Problems, title: fmt.Sprintf("%s: set %d of %s", d.Dir, d.ID, describeNodeIdentity(n))}
			err := show(n, s, sec)
			s.Close()
			if err != nil { // a damaged replica must not prevent the others from being shown
				sec.Problems = append(slices.Clone(sec.Problems), inspect.Problem{File: d.Dir, What: err.Error(), Kind: inspect.Unreadable})
			}
			if err := out(sec); err != nil {
				return err
			}
		}
		return nil
	}
}

func describeNodeIdentity(n *inspect.Node) string {
	if n.IdentityErr != nil {
		return "an unknown node"
	}
	return fmt.Sprintf("node %d of cluster %q", n.Identity.Node, n.Identity.Cluster)
}

// formatOptionalSize is like output.Size, but returns "-" for nil.
func formatOptionalSize(n *int64) string {
	if n == nil {
		return "-"
	}
	return output.Size(*n)
}

// formatUnixMillis formats Unix milliseconds as a UTC time, or returns "-" for 0.
func formatUnixMillis(ms int64) string {
	if ms == 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
}

func formatNumber[T ~int | ~int64 | ~uint64 | ~uint16 | ~uint8](n T) string { return fmt.Sprint(n) }

// formatRange formats an inclusive range, or returns "-" if the range is empty.
func formatRange(first, last uint64) string {
	if last < first || last == 0 {
		return "-"
	}
	return fmt.Sprintf("%d-%d", first, last)
}
