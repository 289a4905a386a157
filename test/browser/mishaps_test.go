package browser

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

func TestQueueDeletedWhileItsPageIsOpen(t *testing.T) {
	c, b := begin(t, shop)
	b.press("orders")
	c.shell("cmq queue delete orders --yes")
	b.awaitText("The queue may have been deleted after you opened the page.")
	b.screenshots("gone")
	b.press("← Queues")
	b.awaitText("1 to 4 of 4")
}

func TestHostileMessage(t *testing.T) {
	const text = `"></pre><img src=x onerror=document.title=1>`
	_, b := begin(t, `cmq queue create q; cmq send q '`+text+strings.Repeat("W", 300)+`' --header 'note=`+text+`'; cmq receive q --visibility-timeout 10m`)
	b.press("q")
	b.press("Consumers")
	b.run(`document.getElementById('consumers').stale = true`)
	b.wait(`!document.getElementById('consumers').stale && !document.querySelector('img')`) // also after a refresh
	b.follow(matching("#consumers td a"))
	b.awaitText("Headers")
	b.awaitText(text)
	b.wait(`!document.querySelector('img')`)
	b.screenshots("hostile")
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
