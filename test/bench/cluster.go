package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/bench/rawhttp"
	"github.com/opencmq/cmq/test/support/cgroup"
	testcluster "github.com/opencmq/cmq/test/support/cluster"
)

const (
	secretID  = "AKIDbench"
	secretKey = "bench-secret-key"
	adminPort = "7672" // of a node in its own network namespace
	// diskReserve is the disk space that must stay free in addition to the space that a measurement needs.
	diskReserve = 10 << 30
)

// cluster is the processes of one measurement.
type cluster struct {
	bin    string
	dir    string
	cgroup cgroup.Group // of all nodes
	nodes  []*process
	client *client.Client // over HTTP, to the first nodes

	reserved map[int]string // client addresses of nodes that will join later, by node id

	home func(node int) testcluster.Home // see options
}

// process is one `cmq server`.
type process struct {
	c                 *cluster
	id                int
	http, peer, admin string
	cmd               *exec.Cmd
	args              []string
	log               *os.File
	earlierPeak       int64    // the peak resident memory before the latest stop
	enter             []string // the command that enters the node's network namespace, if it has one
}

// newCluster starts n nodes with these additional flags.
func (o *options) newCluster(n int, flags ...string) (*cluster, error) {
	return o.clusterOf(o.bin, n, flags...)
}

// clusterOf is newCluster with another program.
func (o *options) clusterOf(bin string, n int, flags ...string) (*cluster, error) {
	return o.clusterWith(bin, n, func(*cluster) error { return nil }, flags...)
}

// clusterWith is like clusterOf, but first calls prepare, which may put data into the nodes' directories.
func (o *options) clusterWith(bin string, n int, prepare func(*cluster) error, flags ...string) (*cluster, error) {
	dir, err := os.MkdirTemp(os.Getenv("CMQ_BENCH_DIR"), "cmq-bench-")
	if err != nil {
		return nil, err
	}
	c := &cluster{bin: bin, dir: dir, home: o.home}
	o.cleanups.add(c.close)
	if err := c.start(n, prepare, flags); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// start starts the first n nodes, and waits until they are ready.
func (c *cluster) start(n int, prepare func(*cluster) error, flags []string) (err error) {
	if err := os.WriteFile(c.secretFile(), []byte(clusterSecret), 0o600); err != nil {
		return err
	}
	var peers, endpoints []string
	for i := range n {
		p, err := c.addNode(i + 1)
		if err != nil {
			return err
		}
		peers = append(peers, fmt.Sprintf("%d=%s", p.id, p.peer))
		endpoints = append(endpoints, "http://"+p.http)
	}
	if err := prepare(c); err != nil {
		return err
	}
	for _, p := range c.nodes {
		p.args = slices.Concat(p.args, []string{"--auth-secret-id", secretID, "--auth-secret-key", secretKey}, flags)
		if n > 1 {
			p.args = append(p.args, "--cluster-nodes", strings.Join(peers, ","))
		}
		if err := p.start(); err != nil {
			return err
		}
	}
	for _, p := range c.nodes {
		if err := p.ready(time.Minute); err != nil {
			return err
		}
	}
	c.client, err = client.New(endpoints[0], secretID, secretKey, client.WithEndpoints(endpoints[1:]...))
	return err
}

// clusterSecret is fixed, so that a cluster can start on the data of another one.
const clusterSecret = "b3e07c51d94a268f0e7b5c13a9d4f6820c5e97b1d3a8f4620b7c9e15d3a6f408"

func (c *cluster) secretFile() string { return filepath.Join(c.dir, "cluster.secret") }

// addNode adds a node that is not started yet, with its addresses and the flags that every node has.
func (c *cluster) addNode(id int) (p *process, err error) {
	p = &process{c: c, id: id, http: c.reserved[id]}
	if c.home != nil {
		home := c.home(id)
		p.enter, p.http, p.peer, p.admin = home.Enter, home.Addr+":7670", home.Addr+":7673", home.Addr+":"+adminPort
	}
	for _, addr := range []*string{&p.http, &p.peer, &p.admin} {
		if *addr != "" {
			continue
		}
		*addr, err = freePort()
		if err != nil {
			return nil, err
		}
	}
	p.args = []string{"server", "--node-id", strconv.Itoa(id), "--data-dir", p.dir(), "--http-addr", p.http, "--tcp-addr", "off",
		"--peer-addr", p.peer, "--admin-addr", p.admin, "--log-level", "warn", "--cluster-secret-file", c.secretFile()}
	if c.home != nil { // the admin API accepts unsigned commands only on the loopback interface
		p.args = append(p.args, "--tcp-addr", c.home(id).Addr+":7671", "--admin-addr", "0.0.0.0:"+adminPort)
		p.args = append(p.args, "--tls-required=false")
		testcluster.SignRequestsTo(p.admin, c.secretFile())
	}
	c.nodes = append(c.nodes, p)
	return p, nil
}

// givenPorts has the addresses that freePort has returned. The kernel may offer a port again before a node listens on it.
var givenPorts sync.Map

func freePort() (string, error) {
	for {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return "", err
		}
		defer l.Close()
		if _, given := givenPorts.LoadOrStore(l.Addr().String(), true); !given {
			return l.Addr().String(), nil
		}
	}
}

// close ends all processes and removes their data.
func (c *cluster) close() {
	if c.client != nil {
		c.client.Close()
	}
	c.kill()
	if err := errors.Join(os.RemoveAll(c.dir), c.cgroup.Remove()); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
	}
}

// addresses returns the HTTP addresses of all nodes.
func (c *cluster) addresses() (list []string) {
	for _, p := range c.nodes {
		list = append(list, p.http)
	}
	return list
}

// tcpClient returns a client that sends messages over TCP.
func (c *cluster) tcpClient() (*client.Client, error) {
	return client.New("http://"+c.nodes[0].http, secretID, secretKey, client.WithTCP())
}

func (p *process) dir() string { return filepath.Join(p.c.dir, fmt.Sprintf("node%d", p.id)) }

// command returns a command that runs cmq in the node's network namespace and control group.
func (p *process) command(args ...string) *exec.Cmd {
	words := slices.Concat(p.enter, []string{p.c.bin}, args)
	return p.c.cgroup.Command(words[0], words[1:]...)
}

func (p *process) start() (err error) {
	p.log, err = os.OpenFile(filepath.Join(p.c.dir, fmt.Sprintf("node%d.log", p.id)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	p.cmd = p.command(p.args...)
	p.cmd.Stdout, p.cmd.Stderr = p.log, p.log
	return p.cmd.Start()
}

// kill ends the process at once, as kill -9 does.
func (p *process) kill() {
	if p.cmd == nil || p.cmd.Process == nil {
		return
	}
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
	p.log.Close()
	p.cmd = nil
}

// stop shuts the process down with SIGTERM and waits for it.
func (p *process) stop() error {
	_, p.earlierPeak = p.rss()
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	err := p.cmd.Wait()
	p.log.Close()
	p.cmd = nil
	return err
}

// ready waits until /readyz says that requests are served.
func (p *process) ready(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for {
		if _, err := testcluster.Get("http://" + p.admin + "/readyz"); err == nil {
			return nil
		}
		if !pause(ctx, 5*time.Millisecond) {
			tail, _ := os.ReadFile(p.log.Name())
			return fmt.Errorf("node %d is not ready after %v:\n%s", p.id, limit, tail[max(0, len(tail)-2000):])
		}
	}
}

// awaitReplicas waits until the node is ready, and every set has three complete replicas.
func (p *process) awaitReplicas() error {
	if err := p.ready(time.Hour); err != nil {
		return err
	}
	admin := p.admin
	if p.enter != nil {
		admin = "127.0.0.1:" + adminPort
	}
	out, err := p.command("node", "status", "--replicas", "3", "--admin", "http://"+admin).CombinedOutput()
	if err != nil {
		return fmt.Errorf("waiting for the replicas of node %d: %w: %s", p.id, err, out)
	}
	return nil
}

// pause waits for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// rss is the resident memory in bytes, and its highest value so far.
func (p *process) rss() (now, peak int64) { return rssOf(p.cmd.Process.Pid) }

func rssOf(pid int) (now, peak int64) {
	f, err := os.Open(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, 0
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		var kb int64
		if n, _ := fmt.Sscanf(s.Text(), "VmRSS: %d kB", &kb); n == 1 {
			now = kb << 10
		}
		if n, _ := fmt.Sscanf(s.Text(), "VmHWM: %d kB", &kb); n == 1 {
			peak = kb << 10
		}
	}
	return now, peak
}

// cpu is the processor time used so far.
func (p *process) cpu() time.Duration { return cpuOf(p.cmd.Process.Pid) }

// cpuOf reads the CPU-time clock of a process on Linux, and returns 0 elsewhere. The ticks of 10 ms in /proc are too coarse for short turns.
func cpuOf(pid int) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(int32(^pid<<3|2), &t) // the id that clock_getcpuclockid(3) returns
	return time.Duration(t.Nano())
}

// cpu is the processor time that all nodes have used.
func (c *cluster) cpu() (sum time.Duration) {
	for _, p := range c.nodes {
		sum += p.cpu()
	}
	return sum
}

// disk returns the total size of the node's files, and their disk space, which includes preallocated blocks and excludes holes.
func (p *process) disk() (size, allocated int64) {
	_ = filepath.WalkDir(p.dir(), func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // it was removed meanwhile
		}
		if info, err := d.Info(); err == nil {
			allocated += info.Sys().(*syscall.Stat_t).Blocks * 512
			if !d.IsDir() {
				size += info.Size()
			}
		}
		return nil
	})
	return size, allocated
}

func mb(n int64) string { return fmt.Sprintf("%.0f MB", float64(n)/1e6) }

// accessKey signs the requests of package rawhttp.
var accessKey = rawhttp.Key{ID: secretID, Secret: secretKey}

// dial opens n connections, and spreads them evenly over the nodes so that the placement of leaders does not matter.
func (c *cluster) dial(n int) (conns []*rawhttp.Conn, err error) {
	for i := range n {
		conn, err := rawhttp.Dial(c.nodes[i%len(c.nodes)].http)
		if err != nil {
			closeConns(conns)
			return nil, err
		}
		conns = append(conns, conn)
	}
	return conns, nil
}

func closeConns(conns []*rawhttp.Conn) {
	for _, conn := range conns {
		conn.Close()
	}
}

// rss is the resident memory of all nodes in bytes.
func (c *cluster) rss() (sum int64) {
	for _, p := range c.nodes {
		now, _ := p.rss()
		sum += now
	}
	return sum
}

// describePeaks lists the peak resident memory of each node.
func (c *cluster) describePeaks() string {
	var peaks []string
	for _, p := range c.nodes {
		_, peak := p.rss()
		peaks = append(peaks, mb(max(peak, p.earlierPeak)))
	}
	return strings.Join(peaks, ", ")
}
