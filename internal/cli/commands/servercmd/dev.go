package servercmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/credentials"
	"github.com/opencmq/cmq/internal/cli/definitions"
	"github.com/opencmq/cmq/internal/cli/demo"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/localfile"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// devPortStep is the distance between the ports of two nodes of cmq dev. One node uses four consecutive ports by default, and a step
// of 10 keeps the last digit the same on all nodes.
const devPortStep = 10

// devSegment is the size of log segments. Each replica has at least two, so a small size keeps a trial cluster small on disk.
const devSegment = 1 << 20

// devCluster is the cluster that cmq dev runs in one process.
type devCluster struct {
	app          *app.App
	start        NodeStarter
	nodes        int
	dir          string
	conf         config.Config // the configuration that all nodes share; the addresses are those of node 1
	state        devState
	fresh        bool // the directory has no data yet, so this run bootstraps the cluster
	tls          bool // clients can use TLS
	curl         bool // also print signed requests for curl
	demo         bool // run the example shop
	inMemory     bool // run a server for tests
	dirGiven     bool // the user has chosen the directory
	keyFromFlags bool // the access key was given on the command line

	anyAWSKey  string   // the value of --any-aws-key
	applyFiles []string // the definition files to apply at the start
	yes        bool     // applying them may delete messages without a confirmation

	idSource, secretSource string // where the key's id and secret come from, for error messages

	variables map[string]string // maps a setting's key to the environment variable that has set it

	addrGiven func(listener string) bool // reports whether the listener's address was given as a flag
	busyAddrs []string                   // addresses that other programs use; free ports were chosen in their place
}

// devFile is the name of the file in the data directory that holds devState.
const devFile = "dev.json"

// devState is the file dev.json in the data directory.
type devState struct {
	Nodes     int    `json:"nodes"`
	SecretID  string `json:"secretId"`
	SecretKey string `json:"secretKey"`
}

// Dev builds cmq dev.
func Dev(a *app.App, start NodeStarter) *cobra.Command {
	d := &devCluster{app: a, start: start, conf: config.Default()}
	d.conf.Cluster.Name = "dev"
	d.conf.Storage.SegmentBytes = devSegment
	cmd := &cobra.Command{
		Use: "dev", Short: "run a cluster on this machine, without configuration", Args: d.checkArgs,
		Long: "Runs a cluster in one process until Ctrl-C, and prints how to use it. Messages are stored on disk, as in production, unless you\n" +
			"give --in-memory. With --nodes 3, the nodes use the directories node1, node2 and node3 in the data directory, and each node's\n" +
			"ports are 10 higher than those of the previous node (7670, 7680, 7690).\n" +
			"A free port is chosen if you give port 0, or if a default port is in use.\n\n" +
			"When all nodes are ready, their addresses are written to ports.json in the data directory. The access key is created at the first\n" +
			"start, and saved there in dev.json. CMQ_SECRET_ID and CMQ_SECRET_KEY are used only at the first start.\n\n" +
			"--apply FILE creates or updates the queues, topics and subscriptions in FILE, including their push secrets. cmq dev reports that it is\n" +
			"ready only after that. If the file cannot be applied, cmq dev stops with an error. For the file format, see: cmq apply --help\n\n" +
			"--demo creates the queues and topics of a small shop, and sends and consumes about 2 orders a second, so that the web console has\n" +
			"something to show. Their names begin with " + demo.Prefix + ". They stay in the data directory, and their messages expire after an hour.\n\n" +
			inMemoryHelp + anyKeyHelp +
			"Other server settings can be given as environment variables, such as CMQ_LIMITS_QUEUES_PER_OWNER; a flag overrides its variable. cmq\n" +
			"dev chooses the addresses, node ids, certificates and secrets itself, and prints a note for each variable that it ignores for that\n" +
			"reason.\n\n" +
			"If its terminal closes, cmq dev shuts down cleanly, as after Ctrl-C, and releases its ports and its directory. To keep it running,\n" +
			"start it with: nohup cmq dev",
	}
	f := cmd.Flags()
	f.IntVar(&d.nodes, "nodes", 1, "number of nodes, 1 to 9")
	f.BoolVar(&d.tls, "tls", false, "create a certificate, so that clients can also use https:// and tcps://")
	f.BoolVar(&d.curl, "curl", false, "also print example curl commands with signed requests")
	f.StringArrayVar(&d.applyFiles, "apply", nil,
		"`FILE` with queues and topics to create at the start, or - for standard input; repeat the flag to combine several files")
	f.BoolVar(&d.yes, "yes", false, "with --apply: do not ask before a shorter retention or rewind deletes messages")
	f.BoolVar(&d.demo, "demo", false, "create the queues of an example shop, and keep messages flowing through them")
	f.StringVar(&d.dir, "data-dir", "cmq-data", "directory for all data (or CMQ_DATA_DIR)")
	f.StringVar(&d.conf.HTTP.Addr, "http-addr", d.conf.HTTP.Addr, "address of node 1 for clients over HTTP")
	f.StringVar(&d.conf.TCP.Addr, "tcp-addr", d.conf.TCP.Addr, "address of node 1 for clients over the TCP protocol")
	f.StringVar(&d.conf.Peer.Addr, "peer-addr", d.conf.Peer.Addr, "address of node 1 for connections from other nodes")
	f.StringVar(&d.conf.Admin.Addr, "admin-addr", d.conf.Admin.Addr, "address of node 1 for health checks, metrics and administration")
	f.StringVar(&d.conf.Auth.SecretID, "secret-id", "", "id of the access key (or CMQ_SECRET_ID)")
	f.StringVar(&d.conf.Auth.SecretKey, "secret-key", "", "secret of the access key (or CMQ_SECRET_KEY)")
	d.conf.Push.Allow = []string{"127.0.0.0/8", "::1"}
	f.StringSliceVar(&d.conf.Push.Allow, "push-allow", d.conf.Push.Allow,
		"address ranges to which subscriptions may push, in addition to public addresses (or CMQ_PUSH_ALLOW)")
	f.StringVar(&d.conf.Log.Level, "log-level", "warn", "minimum log level: debug, info, warn or error")
	d.addrGiven = func(listener string) bool { return f.Changed(listener + "-addr") }
	f.BoolVar(&d.inMemory, "in-memory", false, "run a server for tests, with its data in memory and a clock that can be advanced")
	d.addAnyKeyFlag(f)
	cmd.AddCommand(devControlCommands(a)...)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		d.dirGiven = f.Changed("data-dir")
		if err := d.applyVariables(f); err != nil {
			return err
		}
		if err := d.applyAnyKeyDefaults(f); err != nil {
			return err
		}
		return d.run(cmd)
	}
	return cmd
}

func (d *devCluster) run(cmd *cobra.Command) error {
	if d.nodes < 1 || d.nodes > 9 {
		return exit.Usagef("--nodes must be between 1 and 9")
	}
	if flag := d.flagThatNeedsKey(); flag != "" && d.conf.HTTP.Addr == config.Off {
		return exit.Usagef("%s needs the HTTP address for clients; remove --http-addr off", flag)
	}
	if err := d.checkInMemoryFlags(); err != nil {
		return err
	}
	wanted, err := readDefinitions(cmd.Context(), d.app, d.applyFiles)
	if err != nil {
		return err
	}
	if d.inMemory {
		return d.runInMemory(cmd.Context(), wanted)
	}
	if err := d.loadState(); err != nil {
		return err
	}
	options, all, err := d.nodeOptions()
	if err != nil {
		return err
	}
	unlock, err := d.prepare()
	if err != nil {
		for _, o := range options {
			o.Listeners.Close()
		}
		return err
	}
	defer unlock()
	defer d.removePorts() // a stopped cluster has no ports
	ring, err := d.secret()
	private := config.TLS{}
	if err == nil && d.tls {
		private, err = d.certificate()
	}
	if err != nil {
		for _, o := range options {
			o.Listeners.Close()
		}
		return err
	}
	for i := range options {
		options[i].Secret, options[i].Config.TLS = ring, private
	}
	r := d.newRunner()
	return r.run(cmd.Context(), options, func(ctx context.Context) error {
		problem := r.nodes[0].KeyProblem()
		if err := d.checkAndSaveKey(problem); err != nil {
			return err
		}
		target := d.target(&options[0])
		return d.fillAndAnnounce(ctx, d.app.Stdout, target, wanted, func() error { return d.announce(all, problem) })
	})
}

// nodeOptions returns the options of each node, with its open listeners, and the addresses of all nodes.
func (d *devCluster) nodeOptions() (options []NodeOptions, all []NodeAddrs, err error) {
	configs, err := d.configs()
	if err != nil {
		return nil, nil, err
	}
	log, err := openLog(d.app, d.conf.Log)
	if err != nil {
		return nil, nil, err
	}
	options, all, err = d.listen(configs)
	for i := range options {
		options[i].Log, options[i].Cluster, options[i].Finalize = log, all, true
		options[i].KeyOpensConsole = true
		err = cmp.Or(err, d.openToAnyKey(&options[i]))
	}
	if err != nil {
		for _, o := range options {
			o.Listeners.Close()
		}
	}
	return options, all, err
}

func (d *devCluster) newRunner() *nodeRunner {
	r := &nodeRunner{app: d.app, start: d.start, deadline: d.conf.Shutdown.Deadline, notify: &systemdNotifier{}}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP, and that must stay so
		r.hangups = notifyHangups()
	}
	return r
}

// fillAndAnnounce creates what --apply and --demo ask for, and then calls announce. With --demo, it returns only after ctx has ended.
func (d *devCluster) fillAndAnnounce(ctx context.Context, changes io.Writer, target devTarget, wanted *definitions.Set, announce func() error) error {
	if err := d.applyDefinitions(ctx, changes, target, wanted); err != nil {
		return err
	}
	if !d.demo {
		return announce()
	}
	if err := createDemo(ctx, target); err != nil {
		return err
	}
	if err := announce(); err != nil {
		return err
	}
	return runDemo(ctx, d.app.Stderr, target)
}

// flagThatNeedsKey returns the name of a given flag that needs the HTTP address and a valid access key, or "".
func (d *devCluster) flagThatNeedsKey() string {
	switch {
	case len(d.applyFiles) > 0:
		return "--apply"
	case d.demo:
		return "--demo"
	case d.anyAWSKey != "":
		return "--any-aws-key"
	}
	return ""
}

// loadState reads dev.json, checks the number of nodes, and chooses the access key.
func (d *devCluster) loadState() error {
	data, err := localfile.ReadSmall(d.path(devFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.state.Nodes = d.nodes
		d.fresh = !localfile.Exists(d.path("node1"))
		if d.fresh && localfile.Exists(d.path(datadir.IdentityName)) {
			return exit.Usagef("%s is the data directory of a cmq server node, and cmq dev would create a second cluster in it; choose another --data-dir",
				d.dir)
		}
	case err != nil:
		return err
	default:
		if err := json.Unmarshal(data, &d.state); err != nil {
			return fmt.Errorf("%s: %w; correct it, or choose another --data-dir", d.path(devFile), err)
		}
	}
	if d.state.Nodes != d.nodes {
		return exit.Usagef("%s holds a cluster of %d nodes; start it with --nodes %d, or choose another --data-dir", d.dir, d.state.Nodes, d.state.Nodes)
	}
	return d.chooseKey()
}

// chooseKey selects the access key: the key on the command line, or else the key that the cluster was bootstrapped with. The
// environment variables are meant for clients, perhaps of another cluster, so they are used only if no key has been saved yet. As a
// last resort it generates a key.
func (d *devCluster) chooseKey() error {
	auth, kept := &d.conf.Auth, config.Auth{SecretID: d.state.SecretID, SecretKey: d.state.SecretKey}
	d.keyFromFlags = auth.SecretID != "" || auth.SecretKey != ""
	d.idSource, d.secretSource = "--secret-id", "--secret-key"
	if !d.keyFromFlags && kept.SecretID == "" {
		auth.SecretID, auth.SecretKey = d.app.Env("CMQ_SECRET_ID"), d.app.Env("CMQ_SECRET_KEY")
		d.idSource, d.secretSource = "CMQ_SECRET_ID", "CMQ_SECRET_KEY"
	}
	switch {
	case (auth.SecretID == "") != (auth.SecretKey == ""):
		return exit.Usagef("--secret-id and --secret-key (or CMQ_SECRET_ID and CMQ_SECRET_KEY) must be used together; give both or neither")
	case auth.SecretID != "":
	case kept.SecretID != "":
		auth.SecretID, auth.SecretKey = kept.SecretID, kept.SecretKey
		d.idSource, d.secretSource = d.path(devFile), d.path(devFile)
	default:
		auth.SecretID, auth.SecretKey = "AKID"+randomHex(8), randomHex(16)
	}
	return nil
}

// prepare creates the data directory and locks it. The key of a new cluster is saved before the cluster is bootstrapped with it. For
// an existing cluster, checkAndSaveKey saves the key only after the cluster has accepted it.
func (d *devCluster) prepare() (unlock func(), err error) {
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	lock, err := vfs.OS().Lock(d.path("lock"))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%s is in use by another cmq dev; %sstop that process, or choose another --data-dir", d.dir, d.runningInstanceHint())
	}
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	d.removePorts() // left by a run that did not shut down cleanly
	if d.fresh {
		err = d.saveState()
	}
	if err != nil {
		lock.Close()
		return nil, err
	}
	return func() { lock.Close() }, nil
}

// runningInstanceHint says how to reach the cmq dev that has locked the directory. Its ports may differ from those that the user has
// exported.
func (d *devCluster) runningInstanceHint() string {
	var all []NodeAddrs
	data, err := localfile.ReadSmall(d.path("ports.json"))
	if err != nil || json.Unmarshal(data, &all) != nil || len(all) == 0 {
		return "" // the other instance is still starting
	}
	return fmt.Sprintf("to use it: export CMQ_ENDPOINT=http://%s\notherwise ", all[0].HTTP)
}

// saveState writes the access key in use to dev.json, unless the file already has it. Only the owner may read the file.
func (d *devCluster) saveState() error {
	state := devState{Nodes: d.nodes, SecretID: d.conf.Auth.SecretID, SecretKey: d.conf.Auth.SecretKey}
	if state == d.state {
		return nil
	}
	data, err := json.MarshalIndent(state, "", "  ")
	if err != nil {
		return err
	}
	d.state = state
	return localfile.WriteAtomically(d.path(devFile), append(data, '\n'), 0o600)
}

// secret reads the cluster secret, and creates it at the first start. The file is beside the nodes' directories.
func (d *devCluster) secret() (*secret.Ring, error) {
	path := d.path("cluster.secret")
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if err := credentials.MakeSecret(path); err != nil {
			return nil, err
		}
	}
	return secret.Read(path)
}

// certificate returns the TLS certificate for this machine, signed by a private authority. It issues a new certificate if the
// current one is missing, expires within 30 days, or does not cover the address that clients are given. It creates the authority if
// that is missing.
func (d *devCluster) certificate() (config.TLS, error) {
	c := &credentials.Generator{Out: io.Discard, Dir: d.path("tls"), Days: 3650}
	files := config.TLS{CertFile: c.Path("server.pem"), KeyFile: c.Path("server-key.pem"), Required: new(false)}
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	at, _, _ := net.SplitHostPort(d.conf.HTTP.Addr)
	if now, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile); err == nil && time.Until(now.Leaf.NotAfter) > 30*24*time.Hour &&
		(at == "" || now.Leaf.VerifyHostname(at) == nil) {
		return files, nil
	}
	name, _ := os.Hostname()
	for _, host := range []string{name, at} {
		if _, err := credentials.ParseHosts([]string{host}); err == nil && !slices.Contains(hosts, host) {
			// some machines have host names that are invalid in a certificate
			hosts = append(hosts, host)
		}
	}
	if !localfile.Exists(c.Path("ca-key.pem")) || c.AuthorityIsHalfInstalled() {
		if err := c.Authority(); err != nil {
			return files, err
		}
	}
	return files, c.Server(credentials.ServerRequest{Names: hosts, Only: true, Notes: io.Discard})
}

func (d *devCluster) path(name string) string { return filepath.Join(d.dir, name) }

func (d *devCluster) removePorts() { os.Remove(d.path("ports.json")) }

// configs returns the configuration of each node. The ports increase by devPortStep from node to node.
func (d *devCluster) configs() ([]config.Config, error) {
	var configs []config.Config
	for i := range d.nodes {
		c := d.conf
		c.Node.ID = uint64(i + 1)
		c.DataDir = d.path("node" + strconv.Itoa(i+1))
		for name, l := range map[string]*config.Listener{"http": &c.HTTP, "tcp": &c.TCP, "peer": &c.Peer.Listener, "admin": &c.Admin} {
			addr, err := offsetPort(l.Addr, i*devPortStep)
			if err != nil {
				return nil, exit.Usagef("--%s-addr: %v", name, err)
			}
			l.Addr = addr
		}
		if problems := c.Validate(); len(problems) > 0 {
			for i := range problems {
				key := problems[i].Key
				problems[i].Source = cmp.Or(d.variables[key], map[string]string{"auth.secret_id": d.idSource, "auth.secret_key": d.secretSource}[key])
			}
			return nil, problems
		}
		configs = append(configs, c)
	}
	return configs, nil
}

func offsetPort(addr string, by int) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || port == "0" {
		return addr, nil // Validate reports what is wrong
	}
	n, err := strconv.Atoi(port)
	if err != nil || n+by > 65535 {
		return "", fmt.Errorf("address %q: ports increase by %d for each node, and %q plus %d is not a valid port", addr, devPortStep, port, by)
	}
	return net.JoinHostPort(host, strconv.Itoa(n+by)), nil
}

// listen opens the listeners of all nodes, so that each node can be given the addresses of the others.
func (d *devCluster) listen(configs []config.Config) (options []NodeOptions, all []NodeAddrs, err error) {
	var peers []config.Peer
	for i := range configs {
		l, moved, err := listen(&configs[i], d.addrGiven)
		if err != nil {
			for _, o := range options {
				o.Listeners.Close()
			}
			return nil, nil, err
		}
		d.busyAddrs = append(d.busyAddrs, moved...)
		p := l.Ports(&configs[i])
		peers = append(peers, config.Peer{ID: p.Node, Addr: p.Peer})
		options = append(options, NodeOptions{Config: configs[i], Listeners: l, Version: d.app.Version.String()})
		all = append(all, p)
	}
	for i := range options {
		if len(options) > 1 {
			options[i].Config.Cluster.Nodes = peers
		}
	}
	return options, all, nil
}

// checkAndSaveKey saves a valid access key. problem says why the cluster rejects the key, and is empty if the key is valid. A rejected
// key is an error only if the user gave it on the command line, or if cmq dev itself needs a key.
func (d *devCluster) checkAndSaveKey(problem string) error {
	switch flag := d.flagThatNeedsKey(); {
	case problem == "":
		return d.saveState()
	case d.keyFromFlags:
		return exit.Usagef("%s; omit --secret-id and --secret-key to use the key that is saved in %s", problem, d.path(devFile))
	case flag != "":
		return exit.Usagef("%s needs a valid access key: %s; start cmq dev without %[1]s to see how to create a key, and then give that key "+
			"with --secret-id and --secret-key", flag, problem)
	}
	return nil
}

func randomHex(n int) string {
	b := make([]byte, n)
	rand.Read(b) // never fails
	return hex.EncodeToString(b)
}
