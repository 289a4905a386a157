package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

// Node builds cmq node.
func Node(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "node", Short: "add, drain, replace and remove nodes",
		Long: "A cluster stores its data in replica sets, each with a replica on three or five nodes. A node that joins receives replicas, and a\n" +
			"node that is drained hands its replicas to other nodes. Clients keep working meanwhile: the cluster makes one change at a time,\n" +
			"and keeps each message on as many nodes as before.\n\n" +
			"These commands connect to the admin address of any node. Changes need operator permissions: see cmq key.",
	}
	cmd.AddCommand(nodeList(a), nodeAdd(a), nodeDrain(a), nodeKeep(a), nodeRemove(a), nodeReplace(a), nodeStatusCommand(a), nodeCanStop(a))
	return cmdline.Group(cmd)
}

func nodeList(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the nodes, and how many replicas each has", Args: cmdline.ExactArgs()}
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		nodes, err := listNodes(cmd, o, nil)
		if err != nil {
			return err
		}
		var rows [][]string
		for _, n := range nodes.Nodes {
			rows = append(rows, []string{fmt.Sprint(n.Node), nodeStateText(&n), fmt.Sprint(len(n.Sets)), adminapi.Size(n.Room), cmp.Or(n.Zone, "-"),
				cmp.Or(n.Version, "unknown"), n.Peer})
		}
		return a.Show(nodes.Nodes, []string{"NODE", "STATE", "REPLICAS", "DISK FREE", "ZONE", "VERSION", "PEER ADDRESS"}, rows)
	}
	return cmd
}

// nodeStateText describes the state of a node in a few words.
func nodeStateText(n *adminapi.Member) string {
	var words []string
	if !n.Answers {
		words = append(words, "has not answered for "+(time.Duration(n.Quiet)*time.Millisecond).Round(time.Second).String())
	}
	switch {
	case n.Draining && len(n.Sets) > 0:
		words = append(words, "draining")
	case n.Draining:
		words = append(words, "drained, can be removed")
	}
	return cmp.Or(strings.Join(words, ", "), "in use")
}

func nodeStatusCommand(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "show the current and planned moves of replicas between nodes", Args: cmdline.ExactArgs(),
		Long: "Shows the replica sets whose replicas are moving, the old and new nodes, the progress, and the planned moves with their reasons. A\n" +
			"replica set is a Raft group that stores a part of the cluster's queues and topics; set 0 stores the metadata.",
	}
	o := a.OperatorFlags(cmd)
	wait := cmd.Flags().Bool("wait", false, "wait until no move is in progress or planned; the exit code is 1 if a drain is stuck")
	copies := cmd.Flags().Int("replicas", 0, "also wait until each replica set has this many complete replicas (at most 5) on reachable nodes; "+
		"from 3 on, also until no reachable replica is incomplete")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *copies < 0 {
			return exit.Usagef("--replicas %d is out of range: it cannot be negative", *copies)
		}
		query := url.Values{}
		if *copies > 0 {
			query.Set(adminapi.Copies, "")
		}
		for reported := ""; ; {
			nodes, err := listNodes(cmd, o, query)
			if (*wait || *copies > 0) && adminapi.CodeOf(err) == adminapi.CodeUnavailable { // set 0 may be electing a leader
				nodes, err = getWithRetry(cmd.Context(), &relocator{Operator: o, reachedCluster: true}, adminapi.ListNodes, query)
			}
			if err != nil {
				return err
			}
			if factor := nodes.ReplicationFactor(); *copies > factor {
				return exit.Usagef("--replicas %d is out of range: a replica set has at most %d replicas in this cluster; "+
					"see: cmq cluster replicas", *copies, factor)
			}
			moving, missing := len(nodes.Changing)+len(nodes.Planned) > 0, missingCopiesText(nodes, *copies)
			switch stuck := !moving && slices.ContainsFunc(nodes.Nodes, func(n adminapi.Member) bool { return n.Draining && len(n.Sets) > 0 }); {
			case !*wait && *copies == 0, !moving && missing == "" && !stuck:
				if reported != "" && *copies > 0 {
					fmt.Fprintf(a.Stderr, "cmq: every replica set now has at least %d complete replicas\n", *copies)
				}
				return showMoves(a, nodes)
			case stuck:
				return cmp.Or(showMoves(a, nodes), error(exit.Silent(exit.Failure)))
			}
			if missing == "" {
				missing = blockedMoveText(nodes)
			}
			if missing != reported && missing != "" {
				reported = missing
				fmt.Fprintln(a.Stderr, "cmq: "+missing)
			}
			if err := interrupt.Sleep(cmd.Context(), movePollInterval); err != nil {
				return err
			}
		}
	}
	return cmd
}

// incompleteReplicasText names the first of the sets that has an incomplete replica on a reachable node, or returns "".
func incompleteReplicasText(nodes *adminapi.Nodes, sets []api.SetID) string {
	holders := nodes.Holders()
	for _, set := range sets {
		reachable := slices.DeleteFunc(holders[set], func(n *adminapi.Member) bool { return !n.Answers })
		if nodes.Copies[set] < len(reachable) {
			return fmt.Sprintf("waiting: replica set %d has %d of %d complete replicas", set, nodes.Copies[set], len(reachable))
		}
	}
	return ""
}

// missingCopiesText names the replica set with the fewest complete replicas, or returns "" if every set has at least copies.
func missingCopiesText(nodes *adminapi.Nodes, copies int) string {
	least, n := api.SetID(0), copies
	for set, have := range nodes.Copies {
		if have < n || have == n && n < copies && set < least {
			least, n = set, have
		}
	}
	// A script that waits for three copies before it replaces the next disk must stay safe with five replicas.
	if n == copies && copies >= api.DefaultReplicas {
		return incompleteReplicasText(nodes, slices.Sorted(maps.Keys(nodes.Copies)))
	}
	if n == copies {
		return ""
	}
	text := fmt.Sprintf("waiting: replica set %d has %d of %d complete replicas", least, n, copies)
	if blocked := blockedMoveText(nodes); blocked != "" {
		return blocked
	}
	if len(nodes.Changing)+len(nodes.Planned) == 0 && len(nodes.Waits) > 0 {
		text += "; " + strings.Join(nodes.Waits, "; ")
	}
	return text
}

// blockedMoveText says why the move in progress cannot end, or returns "" if nothing keeps it from ending.
func blockedMoveText(nodes *adminapi.Nodes) string {
	for _, m := range nodes.Changing {
		if m.Blocked != "" {
			return "waiting: " + m.Blocked
		}
	}
	return ""
}

// movePollInterval is the interval at which the progress of replica moves is polled.
const movePollInterval = time.Second

// replicaMovesView is the JSON form of cmq node status.
type replicaMovesView struct {
	Changing []adminapi.Move `json:"changing"`
	Planned  []adminapi.Move `json:"planned"`
	Waits    []string        `json:"waits,omitempty"`
}

func showMoves(a *app.App, nodes *adminapi.Nodes) error {
	if a.Output != "json" && len(nodes.Changing)+len(nodes.Planned) == 0 {
		if len(nodes.Waits) == 0 {
			fmt.Fprintln(a.Stdout, "no replica moves are in progress or planned")
			return nil
		}
		fmt.Fprintln(a.Stdout, "no replica moves are in progress")
		return showWaits(a, nodes)
	}
	var rows [][]string
	add := func(when string, list []adminapi.Move) {
		for _, m := range list {
			state := when
			if m.Copied > 0 {
				state = fmt.Sprintf("%s, %d%%", when, min(99, 100*m.Copied/m.Bytes)) // the last percent stands for the promotion of the new replica
			}
			rows = append(rows, []string{fmt.Sprint(m.Set), state, cmp.Or(api.JoinIDs(m.From), "a new set"), api.JoinIDs(m.To), adminapi.Size(m.Bytes), m.Why,
				cmp.Or(m.Risk, toleranceText(nodes, &m))})
		}
	}
	add("moves", nodes.Changing)
	add("planned", nodes.Planned)
	err := a.Show(replicaMovesView{nodes.Changing, nodes.Planned, nodes.Waits},
		[]string{"SET", "STATE", "FROM NODES", "TO NODES", "TO COPY", "WHY", "FAULT TOLERANCE"}, rows)
	if err != nil || a.Output == "json" {
		return err
	}
	return showWaits(a, nodes)
}

// toleranceText says how many nodes of a set may fail during a move that has no risk.
func toleranceText(nodes *adminapi.Nodes, m *adminapi.Move) string {
	down := func(n adminapi.Member) bool { return !n.Answers && slices.Contains(m.From, n.Node) }
	if min(len(m.From), len(m.To)) == api.MaxReplicas && !slices.ContainsFunc(nodes.Nodes, down) {
		return "tolerates the failure of two nodes"
	}
	return "tolerates the failure of one node"
}

// showWaits prints why planned moves are blocked, and what the operator can do.
func showWaits(a *app.App, nodes *adminapi.Nodes) error {
	for _, why := range nodes.Waits {
		if _, err := fmt.Fprintln(a.Stdout, why); err != nil {
			return err
		}
	}
	return nil
}

func nodeDrain(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "drain NODE", Short: "move all replicas of a node to other nodes", Args: cmdline.ExactArgs("NODE"),
		Long: "Moves the leadership, and then the replicas, of a node to other nodes, one replica at a time. The node keeps accepting requests\n" +
			"and forwards them. cmq node status shows the progress, cmq node keep cancels the drain, and cmq node remove takes the drained node\n" +
			"out of the cluster.",
	}
	o := a.OperatorFlags(cmd)
	change := adminapi.NodeChange{Do: "drain"}
	to := cmd.Flags().Uint16("to", 0, "node that receives the replicas; by default, the nodes with the fewest replicas")
	cmd.Flags().BoolVar(&change.Force, "force", false, "drain even if there are too few other nodes, so that replica sets end up with fewer replicas; "+
		"if the node is down, also give up messages that only it has")
	ignoreSettingsFlag(cmd, &change.IgnoreSettings)
	cmd.Flags().BoolVar(&change.DryRun, "dry-run", false, "only show the planned moves, their sizes, and which failures the cluster could not "+
		"tolerate during them")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		change.Successor = api.NodeID(*to)
		change.Node, err = flagvalue.ParseNodeID(args[0])
		if err != nil {
			return err
		}
		nodes, err := changeNode(cmd.Context(), o, &change)
		if err != nil {
			return err
		}
		return showMoves(a, nodes)
	}
	return cmd
}

func nodeKeep(a *app.App) *cobra.Command {
	return nodeChange(a, "keep", "cancel cmq node drain, so that the node can hold replicas again", "kept")
}

func nodeRemove(a *app.App) *cobra.Command {
	return nodeChange(a, "remove", "remove a drained node from the cluster; its node id is never used again", "removed")
}

func nodeChange(a *app.App, do, short, done string) *cobra.Command {
	cmd := &cobra.Command{Use: do + " NODE", Short: short, Args: cmdline.ExactArgs("NODE")}
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := flagvalue.ParseNodeID(args[0])
		if err != nil {
			return err
		}
		if _, err := changeNode(cmd.Context(), o, &adminapi.NodeChange{Do: do, Node: id}); err != nil {
			return err
		}
		return a.Show(map[string]api.NodeID{done: id}, nil, [][]string{{done, fmt.Sprint(id)}})
	}
	return cmd
}

func nodeAdd(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "add HOST:PORT", Short: "print the configuration for a new node that will join the cluster", Args: cmdline.ExactArgs("HOST:PORT"),
		Long: "Reserves a node id, and prints the configuration that a new node needs to join this cluster. HOST:PORT is the address at which the\n" +
			"other nodes will reach the new node (peer.addr). Start cmq server with this configuration on the new machine; the cluster then\n" +
			"moves replicas to it.\n\n" +
			"The configuration has every setting that must agree between nodes. Secrets are not printed. The command names the files that you\n" +
			"must copy or create on the new machine.",
	}
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		host, port, err := net.SplitHostPort(args[0])
		if _, bad := strconv.ParseUint(port, 10, 16); err != nil || host == "" || bad != nil {
			return exit.Usagef("%q is not a valid address; write host:port, as in 10.0.0.4:7672", args[0])
		}
		nodes, err := changeNode(cmd.Context(), o, &adminapi.NodeChange{Do: "add", Peer: args[0]})
		if err != nil {
			return err
		}
		config, err := nodeConfig(cmd.Context(), o, nodes, host, port)
		if err != nil {
			return err
		}
		joining := struct {
			Node   api.NodeID   `json:"node"`
			Peer   string       `json:"peer"`
			Knows  []api.NodeID `json:"knows"`
			Config string       `json:"config"`
			Steps  []string     `json:"steps"`
		}{Node: nodes.Next, Peer: args[0], Config: config.YAML, Steps: config.Steps}
		for _, n := range nodes.Nodes {
			joining.Knows = append(joining.Knows, n.Node)
		}
		for _, step := range config.Steps {
			fmt.Fprintln(a.Stderr, "cmq: before you start the node: "+step)
		}
		// The configuration has no data_dir, because scripts append their own, and a key may not appear twice.
		fmt.Fprintln(a.Stderr, "cmq: before you start the node: add data_dir, an empty directory for this node; with the Linux package: data_dir: /var/lib/cmq")
		if len(nodes.Nodes) == 1 {
			fmt.Fprintf(a.Stderr, "cmq: also list the new nodes in cluster.nodes of node %d; otherwise that node cannot find its cluster after its disk is "+
				"replaced\n", nodes.Nodes[0].Node)
		}
		if a.Output == "json" {
			return a.Show(joining, nil, nil)
		}
		_, err = fmt.Fprint(a.Stdout, config.YAML)
		return err
	}
	return cmd
}

// nodeConfig returns the configuration of the node whose id is reserved in nodes.
func nodeConfig(ctx context.Context, o *app.Operator, nodes *adminapi.Nodes, host, port string) (adminapi.NodeConfig, error) {
	query := url.Values{"node": {fmt.Sprint(nodes.Next)}, "peer": {net.JoinHostPort(host, port)}}
	return app.Get(ctx, o, adminapi.GetNodeConfig, query)
}

func ignoreSettingsFlag(cmd *cobra.Command, to *bool) {
	cmd.Flags().BoolVar(to, "ignore-settings", false, "continue even if the settings of the node that gets the replicas may lose messages or lower security")
}

func nodeCanStop(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "can-stop NODE", Short: "check whether a node can be stopped without interrupting sends and receives", Args: cmdline.ExactArgs("NODE"),
		Long: "Checks that each replica set of the node keeps a majority of its replicas without that node. A replica counts if its node answers,\n" +
			"is not stopping, has all data and free disk space, and can reach the other nodes. In addition, another node must be ready for\n" +
			"clients, and NODE must be able to start again with its present configuration, keys, secret and certificates.\n" +
			"The other replicas first check that their files exist. A warning names each node that could not check.\n" +
			"The exit code is 0 if the node can stop. Otherwise it is 1, and the command prints the reason.\n\n" +
			"The check also works during an upgrade. It reserves nothing, so stop only one node at a time. A pre-stop hook can get the same\n" +
			"result from the admin address, as HTTP status 200 or 409 of " + adminapi.CanStop.Path + "?node=NODE.",
	}
	ignoreFiles := cmd.Flags().Bool("ignore-files", false,
		"do not check the node's present files, because its next start gets other files, flags or variables")
	o := a.OperatorFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := flagvalue.ParseNodeID(args[0])
		if err != nil {
			return err
		}
		query := url.Values{"node": {fmt.Sprint(id)}}
		if *ignoreFiles {
			query.Set(adminapi.IgnoreFiles, "")
		}
		answer, err := app.Get(cmd.Context(), o, adminapi.CanStop, query)
		if err != nil {
			return err
		}
		for _, note := range strings.Split(strings.TrimSpace(string(answer)), "\n")[1:] {
			a.PrintProgress("warning: " + note)
		}
		return a.Show(map[string]api.NodeID{"canStop": id}, nil, [][]string{{"can stop", fmt.Sprint(id)}})
	}
	return cmd
}

// listNodes returns the nodes of the cluster and the moves of their replicas. query may be nil.
func listNodes(cmd *cobra.Command, o *app.Operator, query url.Values) (*adminapi.Nodes, error) {
	nodes, err := app.Fetch(cmd, o, adminapi.ListNodes, query)
	if err == nil && len(nodes.Nodes) == 0 {
		err = o.NotAdminError()
	}
	return &nodes, err
}

// changeNode adds, drains, keeps or removes a node, and returns the nodes after the change.
func changeNode(ctx context.Context, o *app.Operator, change *adminapi.NodeChange) (*adminapi.Nodes, error) {
	ctx, stop := interrupt.Context(ctx)
	defer stop()
	nodes, err := app.Post(ctx, o, adminapi.ChangeNode, change)
	printWarnings(o, &nodes)
	switch {
	case adminapi.CodeOf(err) == adminapi.CodeForceRequired:
		err = fmt.Errorf("%w; to do it anyway, add --force", err)
	case err == nil && len(nodes.Nodes) == 0:
		err = o.NotAdminError()
	}
	return &nodes, err
}

func printWarnings(o *app.Operator, nodes *adminapi.Nodes) {
	for _, text := range nodes.Warnings {
		fmt.Fprintln(o.App.Stderr, "cmq: warning: "+text)
	}
}
