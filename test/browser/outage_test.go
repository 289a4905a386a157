//go:build soak

package browser

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
)

// freeAddresses returns different addresses on which nothing listens.
func freeAddresses(t *testing.T, n int) (list []string) {
	for range n {
		listener, err := net.Listen("tcp", free)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		list = append(list, listener.Addr().String())
	}
	return list
}

func TestOpenPageFollowsAnOutage(t *testing.T) {
	all := freeAddresses(t, 9)
	peers, clients, admins := all[:3], all[3:6], all[6:]
	c := &cluster{
		t: t, dir: t.TempDir(), address: "http://" + clients[0], admin: "http://" + admins[0],
		id: "AKIDshop", secret: "4f0c6d1b9a7e42c8b35d80e1f6a92c47",
	}
	c.shell("cmq cluster secret secret")
	startNode := func(id int) (stop func()) {
		node := exec.Command(binary, "server", "--node-id", strconv.Itoa(id), "--tcp-addr", "off",
			"--data-dir", filepath.Join(c.dir, strconv.Itoa(id)),
			"--cluster-secret-file", filepath.Join(c.dir, "secret"),
			"--cluster-nodes", fmt.Sprintf("1=%s,2=%s,3=%s", peers[0], peers[1], peers[2]),
			"--peer-addr", peers[id-1], "--http-addr", clients[id-1], "--admin-addr", admins[id-1])
		node.Env = []string{"HOME=" + c.dir, "CMQ_SECRET_ID=" + c.id, "CMQ_SECRET_KEY=" + c.secret}
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
		stop = func() {
			_ = node.Process.Kill() // it may have ended
			_ = node.Wait()
		}
		t.Cleanup(stop)
		return stop
	}
	startNode(1)
	stop2, stop3 := startNode(2), startNode(3)
	c.shell("until cmq ready && cmq cluster status; do sleep 0.2; done")
	b := openTab(c)
	b.resize(1280)
	b.goTo("cluster")
	b.signIn(c.newKey("--operator"))
	b.fill("every", "2")

	stop3()
	b.awaitText("node 3 does not answer")
	b.screenshot("node-down-cluster")
	b.goTo("cluster/node/3")
	b.awaitText("Node 3 does not respond.")
	b.screenshot("node-down")

	stop2()
	b.awaitText("Node 1 cannot reach these nodes: 2, 3")
	b.screenshots("outage")
	startNode(2)
	b.awaitText("Node 3 does not respond.")
}
