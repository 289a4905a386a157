// Package cluster runs real cmq servers on this machine for tests. A Cluster is a group of processes, each with its own directory
// and addresses. A Load runs clients until it is stopped, and a Ledger records what they sent, received and deleted. The end-to-end,
// fault, two-site and upgrade tests use this package.
package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/test/support/loopback"
	"github.com/opencmq/cmq/test/support/subprocess"
)

// SecretID and SecretKey are the access key of every cluster.
const (
	SecretID  = "AKIDe2e"
	SecretKey = "e2eSecretOfTheFirstKey"
)

const (
	// waitTimeout limits the wait for a node to become ready, and for a replica set to elect a leader.
	waitTimeout = 60 * time.Second
)

// Options configure Start.
type Options struct {
	Binary string              // path of cmq, from Build
	Nodes  int                 // 0: three
	Dir    func(id int) string // data directory of a node, ids count from 1; nil: one each below a temporary directory
	Config string              // additional YAML lines for every node's configuration
	Home   func(id int) Home   // network namespace of a node; nil: ports on this process's loopback address
	Zone   func(id int) string // failure zone of a node; nil: none is configured
	Site   int                 // site number; if not 0, the nodes get a link port
	Name   string              // cluster.name; empty: e2e
	// NoSecret omits the cluster secret. Only a single node, or a release before 0.10, can run without one.
	NoSecret bool
	// SecretKey replaces the constant, for data directories that have another first key.
	SecretKey string
	// Encrypt gives each node a storage key of its own.
	Encrypt bool
	// SiteRelay returns the address at which the other site reaches a node's link port; nil: it connects directly.
	SiteRelay func(addr string) string

	Prefix func(id int) []string // command that executes a node's program, with the same pid; nil: none
	Output func(id int) *os.File // destination of a node's output; nil: a file that Log reads
}

// Home is a network namespace of one node.
type Home struct {
	Addr  string   // its IP address; the node uses the default ports
	Enter []string // command prefix that executes a program in the namespace, with the same pid
}

// Cluster is a group of server processes on this machine. They are killed when the test ends.
type Cluster struct {
	Nodes []*Node
	// PlainTimeout is how long the plain clients of Watch wait for an answer; 0: one second, which needs a quiet machine.
	PlainTimeout time.Duration

	t       testing.TB
	options Options
	dir     string   // of configurations and logs
	seeds   []string // the lines of cluster.nodes for the initial nodes
	secret  string   // path of the cluster secret; empty if there is none
	site    string   // suffix that distinguishes its log files from the other site's
}

// Node is one server. It can be restarted with the same configuration after its process has ended.
type Node struct {
	ID               int
	HTTP, TCP, Admin string // addresses, host:port
	Dir              string // data directory
	KeyFile          string // path of the storage keys; empty: there are none
	Binary           string // the program for the next start; initially Options.Binary

	config, log string   // paths
	secret      string   // path of the node's own copy of the cluster secret; empty: there is none
	addrs       []string // all its addresses, in the order of the default ports
	output      *os.File // instead of log, if not nil
	enter       []string // see Home
	cmd         *exec.Cmd
	exited      chan struct{} // closed when cmd has ended
}

// Start starts a cluster and waits until all nodes are ready.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	if o.Nodes == 0 {
		o.Nodes = 3
	}
	o.SecretKey = cmp.Or(o.SecretKey, SecretKey)
	c := &Cluster{t: t, options: o, dir: t.TempDir()}
	addrs, enter := addresses(t, &o)
	if o.Site != 0 {
		c.site = fmt.Sprint("-site", o.Site)
	}
	if !o.NoSecret && !strings.Contains(o.Config, "cluster.secret_file") {
		c.secret = filepath.Join(c.dir, "secret")
		line := sha256.Sum256(fmt.Append(nil, "site ", o.Site)) // fixed, so that a cluster can start on another's data
		require.NoError(t, os.WriteFile(c.secret, fmt.Appendf(nil, "%x\n", line), 0o600))
	}
	for i := range o.Nodes {
		c.seeds = append(c.seeds, seed(i+1, addrs[i*ports+2]))
	}
	for i := range o.Nodes {
		c.add(addrs[i*ports:], enter[i], c.seeds)
	}
	t.Cleanup(c.end)
	for _, n := range c.Nodes {
		c.Start(n)
	}
	for _, n := range c.Nodes {
		c.WaitReady(n)
	}
	return c
}

// Join starts another node on loopback, which joins the cluster, and waits until it is ready.
func (c *Cluster) Join() *Node {
	c.t.Helper()
	n := c.Prepare()
	c.Start(n)
	c.WaitReady(n)
	return n
}

// Prepare writes the configuration of another node on loopback, which joins the cluster when it is started.
func (c *Cluster) Prepare() *Node {
	c.t.Helper()
	addrs := freeAddresses(c.t, ports)
	return c.add(addrs, nil, append(slices.Clone(c.seeds), seed(len(c.Nodes)+1, addrs[2]), "  join: true"))
}

func seed(id int, peer string) string { return fmt.Sprintf("    - {id: %d, peer: %q}", id, peer) }

// add writes the configuration of the next node. a has its addresses, and seeds the lines of cluster.nodes.
func (c *Cluster) add(a, enter, seeds []string) *Node {
	o, id := &c.options, len(c.Nodes)+1
	name := filepath.Join(c.dir, fmt.Sprintf("n%d", id))
	n := &Node{ID: id, HTTP: a[0], TCP: a[1], Admin: a[3], Dir: name, Binary: o.Binary, config: name + ".yaml", log: name + ".log", enter: enter}
	n.addrs = a[:ports]
	if o.Prefix != nil {
		n.enter = slices.Concat(enter, o.Prefix(id))
	}
	if o.Dir != nil {
		n.Dir = o.Dir(n.ID)
	}
	if o.Output != nil {
		n.output = o.Output(n.ID)
	}
	zone := ""
	if o.Zone != nil {
		zone = ", zone: " + o.Zone(n.ID)
	}
	text := fmt.Sprintf("data_dir: %q\nnode: {id: %d%s}\ncluster:\n  name: %s\n  nodes:\n%s\n", n.Dir, n.ID, zone, cmp.Or(o.Name, "e2e"), strings.Join(seeds, "\n")) +
		fmt.Sprintf("http: {addr: %q}\ntcp: {addr: %q}\npeer: {addr: %q}\nadmin: {addr: %q}\n", a[0], a[1], a[2], a[3]) +
		fmt.Sprintf("auth: {secret_id: %s, secret_key: %s}\n%s\n", SecretID, o.SecretKey, o.Config)
	if o.Home != nil && !strings.Contains(o.Config, "required:") {
		text += "tls.required: false\n"
	}
	if o.Site != 0 {
		text += fmt.Sprintf("site: {number: %d, addr: %q}\n", o.Site, a[4])
		if o.SiteRelay != nil {
			text += fmt.Sprintf("site.advertise: %q\n", o.SiteRelay(a[4]))
		}
	}
	if c.secret != "" {
		secret, err := os.ReadFile(c.secret)
		require.NoError(c.t, err)
		n.secret = name + ".secret"
		require.NoError(c.t, os.WriteFile(n.secret, secret, 0o600))
		text += fmt.Sprintf("cluster.secret_file: %q\n", n.secret)
		if o.Home != nil {
			SignRequestsTo(n.Admin, n.secret)
		}
	}
	if o.Encrypt {
		n.KeyFile = name + ".key"
		require.NoError(c.t, os.WriteFile(n.KeyFile, fmt.Appendf(nil, "%x", sha256.Sum256([]byte(rand.Text()))), 0o600))
		text += fmt.Sprintf("storage.key_file: %q\n", n.KeyFile)
	}
	require.NoError(c.t, os.WriteFile(n.config, []byte(text), 0o600))
	c.Nodes = append(c.Nodes, n)
	return n
}

// ports is the number of ports of a node: for HTTP, TCP, peers, the admin API and the other site.
const ports = 5

// addresses returns the addresses of all nodes, and for each node the command prefix that enters its network namespace.
func addresses(t testing.TB, o *Options) (addrs []string, enter [][]string) {
	if o.Home == nil {
		return freeAddresses(t, ports*o.Nodes), make([][]string, o.Nodes)
	}
	for i := range o.Nodes {
		home := o.Home(i + 1)
		enter = append(enter, home.Enter)
		for port := 7670; port < 7670+ports; port++ {
			addrs = append(addrs, fmt.Sprintf("%s:%d", home.Addr, port))
		}
	}
	return addrs, enter
}

// freeAddresses reserves addresses for servers.
func freeAddresses(t testing.TB, n int) []string {
	var addrs []string
	for range n {
		addr, err := loopback.Reserve()
		require.NoError(t, err)
		addrs = append(addrs, addr)
	}
	return addrs
}

// Start starts the node's process. It does not wait until it is ready.
func (c *Cluster) Start(n *Node) {
	log, err := os.OpenFile(n.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(c.t, err)
	defer log.Close()
	command := append(slices.Clone(n.enter), n.Binary, "server", "--config", n.config)
	cmd, exited := exec.Command(command[0], command[1:]...), make(chan struct{})
	cmd.Stdout, cmd.Stderr = log, log
	if n.output != nil {
		cmd.Stdout, cmd.Stderr = n.output, n.output
	}
	cmd.SysProcAttr = ownGroup()
	require.NoError(c.t, subprocess.Start(cmd))
	n.cmd, n.exited = cmd, exited
	go func() {
		cmd.Wait() // tests expect "signal: killed"
		close(exited)
	}()
}

// Edit changes the node's configuration file. The change applies at the next start, or in part after a SIGHUP.
func (c *Cluster) Edit(n *Node, change func(yaml string) string) {
	text, err := os.ReadFile(n.config)
	require.NoError(c.t, err)
	require.NoError(c.t, os.WriteFile(n.config, []byte(change(string(text))), 0o600))
}

// Config returns the path of the node's configuration file.
func (n *Node) Config() string { return n.config }

// Pid is the id of the node's process, 0 if it does not run.
func (n *Node) Pid() int {
	if n.cmd == nil {
		return 0
	}
	return n.cmd.Process.Pid
}

// SecretFile returns the path of the node's copy of the cluster secret.
func (n *Node) SecretFile() string { return n.secret }

// Exited returns a channel that is closed when the current process has exited or was killed.
func (n *Node) Exited() <-chan struct{} { return n.exited }

// Ended waits for the process to end, marks the node as stopped, and returns the exit code, or -1 if the process was killed.
func (n *Node) Ended() int {
	<-n.exited
	code := n.cmd.ProcessState.ExitCode()
	n.cmd = nil
	return code
}

// Signal sends the process a signal and does not wait.
func (c *Cluster) Signal(n *Node, s os.Signal) { require.NoError(c.t, n.cmd.Process.Signal(s)) }

// Kill kills the process with SIGKILL and waits for it to end.
func (c *Cluster) Kill(n *Node) {
	c.Doom(n)
	n.Ended()
}

// Doom sends SIGKILL and does not wait. Use it for a process that is blocked on a disk: the process runs no more code, but ends only
// when the disk has answered. Call Kill afterwards to wait for it.
func (c *Cluster) Doom(n *Node) {
	if err := n.cmd.Process.Kill(); !errors.Is(err, os.ErrProcessDone) {
		require.NoError(c.t, err)
	}
}

func (c *Cluster) end() {
	for _, n := range c.Nodes {
		if n.cmd != nil && c.t.Failed() {
			text, err := Get("http://" + n.Admin + "/metrics")
			c.t.Logf("figures of node %d: %v\n%s", n.ID, err, regexp.MustCompile(`(?m)^cmq_(set|messages)_.*\n`).FindAllString(text, -1))
		}
	}
	for _, n := range c.Nodes {
		if n.cmd != nil {
			n.cmd.Process.Kill()
			n.Ended()
		}
		if data := n.Log(); c.t.Failed() {
			if dir := os.Getenv("CMQ_LOGS"); dir != "" {
				name := filepath.Join(dir, fmt.Sprintf("%s%s-n%d.log", strings.ReplaceAll(c.t.Name(), "/", "-"), c.site, n.ID))
				c.t.Log(name, os.WriteFile(name, []byte(data), 0o600))
			}
			c.t.Logf("log of node %d ends with:\n%s", n.ID, data[max(0, len(data)-4000):])
		}
	}
}

// Log is what the node's processes have written so far to standard output and standard error.
func (n *Node) Log() string {
	data, err := os.ReadFile(n.log)
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// WaitReady waits until the node's /readyz says that it serves.
func (c *Cluster) WaitReady(n *Node) {
	c.t.Helper()
	require.NoError(c.t, Eventually(waitTimeout, func() error {
		select {
		case <-n.exited:
			return Final(fmt.Errorf("its process has ended:\n%s", n.Log()))
		default:
		}
		_, err := Get("http://" + n.Admin + "/readyz")
		return err
	}), "node %d", n.ID)
}

var admin = &http.Client{Timeout: 10 * time.Second}

// secretFiles has the path of a node's cluster secret by its admin address.
var secretFiles sync.Map

// SignRequestsTo makes Get sign its requests to an admin address with the secret in a file. A node in another network
// namespace needs that.
func SignRequestsTo(admin, secretFile string) { secretFiles.Store(admin, secretFile) }

// Get reads url; an answer that is not 200 is an error.
func Get(url string) (string, error) {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	if file, ok := secretFiles.Load(req.URL.Host); ok {
		ring, err := secret.Read(file.(string))
		if err != nil {
			return "", err
		}
		query := req.URL.Query()
		query.Set("once", rand.Text()) // a node accepts each signature once
		req.URL.RawQuery = query.Encode()
		adminapi.Sign(req, nil, adminapi.SecretID, ring.Key(adminapi.SecretUse), time.Now())
	}
	resp, err := admin.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, body)
	}
	return string(body), err
}

// Metrics maps the name and labels of each sample, as in cmq_set_leader{set="1"}, to its value.
type Metrics map[string]float64

// Metrics fetches the node's metrics.
func (n *Node) Metrics() (Metrics, error) {
	text, err := Get("http://" + n.Admin + "/metrics")
	if err != nil {
		return nil, err
	}
	m := make(Metrics)
	for line := range strings.Lines(text) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), " ")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		if v, err := strconv.ParseFloat(value, 64); err == nil {
			m[name] = v
		}
	}
	return m, nil
}

// Of returns the value of a metric for one set.
func (m Metrics) Of(name string, set uint64) float64 {
	return m[fmt.Sprintf(`%s{set="%d"}`, name, set)]
}

// Sum returns the sum of a metric over all labels.
func (m Metrics) Sum(name string) (sum float64) {
	for k, v := range m {
		if base, _, _ := strings.Cut(k, "{"); base == name {
			sum += v
		}
	}
	return sum
}

// Sets lists the sets of which the node has a replica.
func (m Metrics) Sets() (sets []uint64) {
	for k := range m {
		if rest, ok := strings.CutPrefix(k, `cmq_set_leader{set="`); ok {
			if id, err := strconv.ParseUint(strings.TrimSuffix(rest, `"}`), 10, 64); err == nil {
				sets = append(sets, id)
			}
		}
	}
	return sets
}

// Leader returns the leader of a set. It polls the running nodes until one of them names a leader that is running.
func (c *Cluster) Leader(set uint64) *Node {
	c.t.Helper()
	var found *Node
	require.NoError(c.t, Eventually(waitTimeout, func() error {
		for _, n := range c.Nodes {
			if n.cmd == nil {
				continue
			}
			m, err := n.Metrics()
			if err != nil {
				return err
			}
			if id := int(m.Of("cmq_set_leader", set)); id > 0 && c.Nodes[id-1].cmd != nil {
				found = c.Nodes[id-1]
				return nil
			}
		}
		return fmt.Errorf("set %d has no leader", set)
	}))
	return found
}

// SetOf is the set in which a message was stored: the top 12 bits of its id.
func SetOf(t testing.TB, msgID string) uint64 {
	n, err := strconv.ParseUint(msgID, 10, 64)
	require.NoError(t, err)
	return n >> 52
}

// Client returns a client of the i-th node, counted from 0. If all is true, the client fails over to the other nodes. It does not
// retry, and has a timeout of five seconds, unless the options in more override that.
func (c *Cluster) Client(i int, all bool, more ...client.Option) *client.Client {
	opts := []client.Option{client.WithTimeout(5 * time.Second), client.WithRetries(0)}
	for k := 1; all && k < len(c.Nodes); k++ {
		opts = append(opts, client.WithEndpoints("http://"+c.Nodes[(i+k)%len(c.Nodes)].HTTP))
	}
	endpoint := "http://" + c.Nodes[i%len(c.Nodes)].HTTP
	cl, err := client.New(endpoint, SecretID, c.options.SecretKey, append(opts, more...)...)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { cl.Close() })
	return cl
}

// SDK returns a client with the default retries and the endpoints of all nodes, as a real program has it. If tcp is set, it also has
// the TCP endpoints.
func (c *Cluster) SDK(tcp bool, opts ...client.Option) *client.Client {
	for _, n := range c.Nodes[1:] {
		opts = append(opts, client.WithEndpoints("http://"+n.HTTP))
	}
	if tcp {
		for _, n := range c.Nodes {
			opts = append(opts, client.WithEndpoints("tcp://"+n.TCP))
		}
	}
	cl, err := client.New("http://"+c.Nodes[0].HTTP, SecretID, c.options.SecretKey, opts...)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { cl.Close() })
	return cl
}

// Size reads a number from an environment variable, so that a soak test can raise it. usual is the default.
func Size(t testing.TB, name string, usual int) int {
	s := os.Getenv(name)
	if s == "" {
		return usual
	}
	n, err := strconv.Atoi(s)
	require.NoError(t, err, name)
	return n
}

// final wraps an error that must not be retried.
type final struct{ error }

// Final marks an error that ends Eventually at once.
func Final(err error) error { return final{err} }

// Eventually calls f until it succeeds, and returns the last error when limit has passed. The pause between two attempts is a
// twentieth of the elapsed time, from 20 to 250 ms, so that a long wait leaves the processors to the servers.
func Eventually(limit time.Duration, f func() error) error {
	began := time.Now()
	deadline := time.After(limit)
	for {
		err := f()
		if err == nil || errors.As(err, new(final)) {
			return err
		}
		select {
		case <-time.After(min(max(time.Since(began)/20, 20*time.Millisecond), 250*time.Millisecond)):
		case <-deadline:
			return errors.Join(fmt.Errorf("not within %s", limit), err)
		}
	}
}

// Reach waits until count returns at least goal. It fails only if the count does not grow for a minute, so a slow machine does not fail it.
func Reach(goal int, count func() int) error {
	for last := count(); last < goal; last = count() {
		err := Eventually(waitTimeout, func() error {
			if count() <= last {
				return fmt.Errorf("the count stays at %d of %d", last, goal)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Pause is the backoff after a failure: it waits 20 ms, or until ctx ends.
func Pause(ctx context.Context) {
	t := time.NewTimer(20 * time.Millisecond)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
