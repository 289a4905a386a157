//go:build linux && faults

package faults

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
)

// The users of an installation's machines.
const (
	rootUser     = 0
	nodeUser     = 61000
	strangerUser = 61001
)

// TestInstallationIsClosedToStrangers installs three machines with the commands and the configuration of
// docs/operate/install.md. A fourth machine is a client's, and then a stranger's.
func TestInstallationIsClosedToStrangers(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	net := NewNetwork(t, 4)
	packets := startCapture(t)
	var machines []*machine
	for id := 1; id <= 4; id++ {
		machines = append(machines, newMachine(t, net, id))
	}
	nodes, other := machines[:3], machines[3]
	exports := install(t, nodes)

	body := rand.Text()
	nodes[0].copyTo(other, "ca.pem", "access.key")
	other.run(nodeUser, exports+`
		cmq send orders `+body+`
		cmq send orders `+body+` --endpoint tcps://10.0.0.2:7671
		cmq receive orders --body --endpoint https://10.0.0.3:7670 | grep `+body+`
		curl -sS -D- --cacert /etc/cmq/ca.pem -d id=AKIDshop -d "secret=$CMQ_SECRET_KEY" \
			https://10.0.0.1:7670/console/sign-in | grep -i ^set-cookie:`)

	secrets := []string{body, "Hello", "orders"}
	for _, name := range []string{"access.key", "cluster.secret"} {
		secrets = append(secrets, strings.TrimSpace(nodes[0].run(nodeUser, "cat /etc/cmq/"+name)))
	}
	requireOnlyHealth(t, other, "10.0.0.1", secrets)
	requireOnlyHealth(t, nodes[0], "127.0.0.1", secrets)
	requireCannotJoin(t, other, "10.0.0.4:8672", nodes[0])
	requireCannotJoin(t, nodes[0], "10.0.0.1:8672", nodes[0])
	readable := nodes[0].run(strangerUser, "find /etc/cmq /var/lib/cmq -type f -readable 2>/dev/null || true")
	require.ElementsMatch(t, []string{"/etc/cmq/ca.pem", "/etc/cmq/server.pem", "/etc/cmq/cmq.yaml"},
		strings.Fields(readable))

	// This request shows that the capture sees plain text, and has seen all earlier packets.
	marker := rand.Text()
	require.Contains(t, other.run(strangerUser, "curl -sS http://10.0.0.1:7670/?"+marker), "only requests over TLS")
	captured := packets.until(marker)
	t.Logf("captured %d bytes", len(captured))
	for _, text := range secrets {
		assert.False(t, bytes.Contains(captured, []byte(text)), "%q crossed the network unencrypted", text)
	}
}

// install follows the page, and returns its lines that export the variables of a client. It leaves out the AWS CLI.
func install(t *testing.T, nodes []*machine) (exports string) {
	page, err := os.ReadFile("../../docs/operate/install.md")
	require.NoError(t, err)
	for _, block := range regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$").FindAllStringSubmatch(string(page), -1) {
		language, text := block[1], block[2]
		switch language {
		case "yaml":
			for _, m := range nodes[1:] {
				nodes[0].copyTo(m, "cluster.secret", "access.key", "ca.pem", "server.pem", "server-key.pem")
			}
			for _, m := range nodes {
				own := strings.NewReplacer("\n  id: 1\n", fmt.Sprintf("\n  id: %d\n", m.id),
					`addr: "10.0.0.1:`, `addr: "`+address(m.id)+":")
				m.run(nodeUser, "cat >/etc/cmq/cmq.yaml <<'END'\n"+own.Replace(text)+"END")
			}
		case "":
			for _, m := range nodes {
				m.start(nodeUser, strings.TrimSpace(text))
			}
			for _, m := range nodes {
				m.await(nodeUser, "cmq ready")
			}
		case "console":
			for _, line := range regexp.MustCompile(`(?m)^\$ (.*\n)`).FindAllStringSubmatch(text, -1) {
				if strings.HasPrefix(line[1], "export ") {
					exports += line[1]
				}
				nodes[0].run(nodeUser, exports+line[1])
			}
		}
	}
	return exports
}

// requireOnlyHealth makes a user without a key call the client address of node 1, and every endpoint of an admin
// address. From another machine, the admin address must not even accept the connection.
func requireOnlyHealth(t *testing.T, m *machine, adminHost string, secrets []string) {
	call := func(method, url string) (status, response string) {
		const curl = `curl -sk -m 20 -w '\n%%{http_code}' -X %s '%s' || true`
		response = m.run(strangerUser, fmt.Sprintf(curl, method, url))
		for _, text := range secrets {
			assert.NotContains(t, response, text, "%s %s", method, url)
		}
		return response[len(response)-3:], response
	}
	status, _ := call("GET", "https://10.0.0.1:7670/readyz")
	assert.Equal(t, "200", status)
	for _, scheme := range []string{"http", "https"} {
		for _, path := range []string{"/v2/index.php?Action=ListQueue", "/?Action=ListQueues", "/console/queues"} {
			_, response := call("GET", scheme+"://10.0.0.1:7670"+path)
			assert.NotContains(t, response, `"code":0`, path)
		}
	}
	health := []string{adminapi.GetLiveness.Path, adminapi.GetReadiness.Path}
	for _, route := range adminapi.Routes() {
		path := regexp.MustCompile(`\{.*?\}`).ReplaceAllString(route.Path, "1")
		status, _ := call(route.Method, "https://"+adminHost+":7673"+path)
		switch {
		case adminHost != "127.0.0.1":
			assert.Equal(t, "000", status, path)
		case slices.Contains(health, path):
			assert.Equal(t, "200", status, path)
		case !route.InMemory:
			assert.Contains(t, []string{"401", "403"}, status, "%s %s", route.Method, path)
		}
	}
}

// requireCannotJoin lets a stranger start a node with a secret of its own.
func requireCannotJoin(t *testing.T, m *machine, peer string, member *machine) {
	m.run(strangerUser, "cmq cluster secret ~/cluster.secret")
	m.start(strangerUser, "cmq server --data-dir ~/data --node-id 4 --cluster-name shop --cluster-join "+
		"--cluster-secret-file ~/cluster.secret --cluster-nodes 1=10.0.0.1:7672,4="+peer+" --peer-addr "+peer+
		" --http-addr off --tcp-addr off --admin-addr off 2>~/log")
	m.await(strangerUser, "grep 'waiting for a cluster.*secret' ~/log")
	require.NotContains(t, member.run(nodeUser, "cmq node status -o json || true"), peer)
}

// machine is a host of a Network that has its own /etc, /var/lib, /usr/local/bin and /home.
type machine struct {
	t     *testing.T
	id    int
	enter []string // the command prefix that enters its namespaces
}

func newMachine(t *testing.T, net *Network, id int) *machine {
	const setUp = `set -e; cd "$0"; mkdir -m 755 memory lib; mount -t tmpfs tmpfs memory
		mkdir -m 755 memory/etc memory/work memory/bin memory/home; install "$1" memory/bin/cmq
		mount -t overlay -o lowerdir=/etc,upperdir=memory/etc,workdir=memory/work overlay /etc
		mount --bind lib /var/lib; mount --bind memory/bin /usr/local/bin; mount --bind memory/home /home
		echo ready; exec cat`
	command := net.homes[id].Enter("unshare", "--mount", "sh", "-c", setUp, t.TempDir(), cmq)
	holder := exec.Command(command[0], command[1:]...)
	holder.Stderr = os.Stderr
	in, err := holder.StdinPipe() // never written, so cat blocks
	require.NoError(t, err)
	out, err := holder.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, holder.Start())
	t.Cleanup(func() {
		in.Close()
		holder.Wait()
	})
	_, err = fmt.Fscanln(out, new(string))
	require.NoError(t, err)

	m := &machine{t, id, []string{"nsenter", "--net", "--mount", "--target", fmt.Sprint(holder.Process.Pid)}}
	m.run(rootUser, fmt.Sprintf(`rm -rf /etc/cmq; install -d -o %d /etc/cmq /var/lib/cmq /home/%[1]d
		install -d -o %d /home/%[2]d`, nodeUser, strangerUser))
	return m
}

func (m *machine) command(user int, script string) *exec.Cmd {
	id := fmt.Sprint(user)
	args := slices.Concat(m.enter[1:],
		[]string{"setpriv", "--reuid", id, "--regid", id, "--clear-groups", "bash", "-euc", "umask 022\n" + script})
	cmd := exec.Command(m.enter[0], args...)
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin", "HOME=/home/" + id}
	return cmd
}

// run returns the output of a script, which must succeed.
func (m *machine) run(user int, script string) string {
	m.t.Helper()
	out, err := m.command(user, script).CombinedOutput()
	require.NoError(m.t, err, "machine %d: %s\n%s", m.id, script, out)
	return string(out)
}

// await repeats a script until it succeeds.
func (m *machine) await(user int, script string) {
	m.t.Helper()
	err := cluster.Eventually(time.Minute, func() error { return m.command(user, script).Run() })
	require.NoError(m.t, err, "machine %d: %s", m.id, script)
}

// start runs a server until the test ends.
func (m *machine) start(user int, command string) {
	var log bytes.Buffer
	server := m.command(user, "exec "+command)
	server.Stderr = &log
	require.NoError(m.t, server.Start())
	m.t.Cleanup(func() {
		server.Process.Kill()
		server.Wait()
		if m.t.Failed() {
			m.t.Logf("machine %d: %s\n%s", m.id, command, &log)
		}
	})
}

// copyTo copies files of /etc/cmq with their modes.
func (m *machine) copyTo(to *machine, names ...string) {
	unpack := to.command(nodeUser, "tar -C /etc/cmq -xp")
	unpack.Stdin = strings.NewReader(m.run(nodeUser, "tar -C /etc/cmq -c "+strings.Join(names, " ")))
	require.NoError(m.t, unpack.Run())
}

// capture records the packets on all interfaces of this process, which include the ports of a Network's bridge.
type capture struct {
	t      *testing.T
	socket int

	mu      sync.Mutex
	packets []byte
}

func startCapture(t *testing.T) *capture {
	allProtocols := int(binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL}))
	socket, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, allProtocols)
	require.NoError(t, err)
	require.NoError(t, unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20))
	c := &capture{t: t, socket: socket}
	file := os.NewFile(uintptr(socket), "capture")
	var reader sync.WaitGroup
	reader.Go(func() {
		packet := make([]byte, 1<<17)
		for {
			n, err := file.Read(packet)
			if err != nil {
				return
			}
			c.mu.Lock()
			c.packets = append(c.packets, packet[:n]...)
			c.mu.Unlock()
		}
	})
	t.Cleanup(func() {
		file.Close()
		reader.Wait()
	})
	return c
}

// until waits for a packet with the text, and returns all packets so far.
func (c *capture) until(text string) (packets []byte) {
	require.NoError(c.t, cluster.Eventually(time.Minute, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		packets = c.packets
		if !bytes.Contains(packets, []byte(text)) {
			return fmt.Errorf("no packet has %s", text)
		}
		return nil
	}))
	stats, err := unix.GetsockoptTpacketStats(c.socket, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	require.NoError(c.t, err)
	require.Zero(c.t, stats.Drops, "the capture is incomplete")
	return packets
}
