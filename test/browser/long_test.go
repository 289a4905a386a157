//go:build soak

package browser

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
)

func TestAddANodeAndReplaceAnother(t *testing.T) {
	c, b := begin(t, shop, "--nodes", "3")
	b.press("Cluster")
	b.awaitText("All nodes are reachable (3).")
	b.screenshots("cluster")
	b.press("Add a node")
	port, err := net.Listen("tcp", free)
	if err != nil {
		t.Fatal(err)
	}
	peer := port.Addr().String()
	b.fill("peer", peer)
	b.press("Create configuration")
	b.screenshots("add-node")
	config := b.read(`document.querySelector('#config span').textContent`)
	if printed := c.shell("cmq node add " + peer + " 2>/dev/null"); printed != config {
		t.Fatalf("the console shows\n%s\nand the command prints\n%s", config, printed)
	}
	file := filepath.Join(c.dir, "cmq.yaml")
	if err := errors.Join(os.WriteFile(file, []byte(config), 0o600), port.Close()); err != nil {
		t.Fatal(err)
	}
	c.serve("server", "--config", file, "--data-dir", filepath.Join(c.dir, "node4"), "--peer-addr", peer,
		"--cluster-secret-file", filepath.Join(c.dir, "data", "cluster.secret"))
	b.awaitText("Node 4 has joined.")

	b.press("Cluster")
	b.press("Node 3")
	b.fill("heir", "4")
	b.screenshots("node")
	b.press("Dry run")
	b.awaitText("nothing has changed yet")
	b.screenshots("drain")
	c.requireOutput("cmq node list | grep -c 'in use'", "4")
	b.press("Drain the node")
	b.press("Remove the node")
	b.fill("confirm", "node 3")
	b.press("Remove the node")
	b.awaitText("All nodes are reachable (3).")
	c.requireOutput("cmq queue peek orders", `"order":17`)
	b.press("Upgrade")
	b.screenshots("upgrade")
	b.press("Maintenance")
	b.screenshots("maintenance")
	b.press("Charts")
}

func TestSpreadAQueue(t *testing.T) {
	c, b := begin(t, shop, "--nodes", "3")
	b.press("Cluster")
	c.shell("cmq queue split orders --to 1,2,3 && cmq queue merge orders --to 1")
	b.press("Queue moves")
	b.screenshots("moves")
	b.goTo("cluster/queue/orders")
	b.screenshots("placement")
	b.fill("to", "3")
	b.press("Dry run")
	b.screenshots("placement-preview")
	b.press("Move")
	b.awaitText("1 → 3")
	c.requireOutput("cmq queue peek orders", `"order":17`)
}

func TestReadTheCharts(t *testing.T) {
	c, b := begin(t, shop)
	b.press("orders")
	b.press("☆")
	for i := 1; b.read(`String(document.querySelector('.chart path.s0')?.getAttribute('d').split('L').length > 3)`) != "true"; i++ {
		c.shell(fmt.Sprintf("seq %d | cmq send orders --lines; cmq receive orders --limit 4 --delete", 4+i*i))
		// the page refreshes by itself
		b.wait(fmt.Sprintf(`document.querySelector('#numbers dd').innerText.replace(/\D/g, '') === '%d'`, 12+i*(i+1)*(2*i+1)/6))
	}
	b.screenshots("queue")
	point := func(event, share string) string {
		return `{ const plot = document.querySelector('.chart svg'), box = plot.getBoundingClientRect()
			plot.dispatchEvent(new PointerEvent('` + event + `', {bubbles: true, clientX: box.left + box.width * ` + share + `})) }`
	}
	b.run(point("pointermove", "0.5"))
	b.wait(`[...document.querySelectorAll('.chart output')].every(e => e.textContent)`)
	b.run(point("pointerdown", "0.8") + point("pointerup", "1"))
	b.wait(`/range=\d+-\d+/.test(location.search) && document.querySelectorAll('.chart').length === 4`)
}

// TestLeftOpenForANight leaves a page open behind a proxy with a base path. The page's clock jumps through twelve hours; then the
// proxy fails, and the session expires.
func TestLeftOpenForANight(t *testing.T) {
	c, b := begin(t, shop)
	node, err := url.Parse(c.address)
	if err != nil {
		t.Fatal(err)
	}
	var failing, expired atomic.Bool
	pass := http.StripPrefix("/tools", httputil.NewSingleHostReverseProxy(node))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if expired.Load() {
			r.Header.Del("Cookie")
		}
		if failing.Load() {
			http.NotFound(w, r) // the page must not take this for a deleted queue
		} else {
			pass.ServeHTTP(w, r)
		}
	}))
	defer proxy.Close()
	here := proxy.URL + "/tools/console/queues?sort=active"
	b.open(here)
	const elements = `String(document.querySelectorAll(':not(svg, path)').length)` // ignores sparklines, which appear over time
	evening := b.read(elements)
	b.keys("/" + down) // the focus stays in the table
	b.run(`{ const now = Date.now; window.ahead = 0; Date.now = () => now() + ahead; true }`)
	for range 12 * 4 {
		b.run(`document.getElementById('queues').stale = true; ahead += 15 * 60_000; document.dispatchEvent(new Event('visibilitychange'))`)
		b.wait(`!document.getElementById('queues').stale`)
	}
	b.wait(elements + ` === ` + quoted(evening) + ` && document.activeElement.textContent === 'orders'`)

	failing.Store(true)
	b.awaitText("no response since")
	b.screenshots("lost")
	expired.Store(true)
	failing.Store(false)
	b.press("Session ended: sign in again")
	expired.Store(false)
	b.signIn(c.id, c.secret)
	b.wait(`location.href === ` + quoted(here))
}
