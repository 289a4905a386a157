package browser

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// requireClicksAtMost fails the test if the task has needed more clicks than limit.
func (b *tab) requireClicksAtMost(limit int) {
	b.t.Helper()
	b.t.Logf("clicks: %d", b.clicks)
	if b.clicks > limit {
		b.t.Fatalf("the task needed %d clicks; the limit is %d", b.clicks, limit)
	}
}

// A second order fails for another reason, so that the user has to choose a cause.
const twoCauses = `cmq dead-letter orders $(cmq receive orders | awk 'NR == 2 { print $2 }') --error 'card declined'
until cmq queue peek orders-dead | grep -q '"order":18'; do :; done
`

func TestFromAnAlarmToARedeliveredMessage(t *testing.T) {
	c, b := begin(t, shop+stuck+twoCauses)
	b.awaitText("Dead letters held: 2")
	b.screenshots("repair-1-alarm")
	b.clicks = 0
	b.follow(matching(".alarms li a"))
	b.awaitText("card declined")
	b.screenshots("repair-2-causes")
	b.press("no stock for <*>") // the groups replace the parts of an error that vary
	b.press("Edit")
	b.click(matching("[name=body]"))
	b.fill("body", `{"order":17,"sku":"B-2"}`)
	b.screenshots("repair-3-edit")
	b.press("Send to orders")
	b.awaitText("The message was sent to its source")
	b.requireClicksAtMost(6)
	b.screenshots("repair-4-sent")

	c.requireOutput("cmq receive orders --limit 16 --body", `{"order":17,"sku":"B-2"}`)
	if left := c.shell("cmq queue peek orders-dead"); strings.Contains(left, `"order":17`) || !strings.Contains(left, `"order":18`) {
		t.Fatalf("only order 18 must remain in the dead-letter queue:\n%s", left)
	}
}

func TestFromAnAlarmToAFailingEndpoint(t *testing.T) {
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	t.Cleanup(endpoint.Close)
	_, b := begin(t, shop+`cmq topic create payments; cmq subscription create payments billing --http `+endpoint.URL+`
cmq alarm rule set billing-down --scope subscription --metric failing --above 0 --for 0s # the built-in rule waits for minutes
cmq topic publish payments paid`)
	b.follow(matching(".alarms li a"))
	b.wait(`/Last error\s+.*502/.test(document.getElementById('facts').innerText)`)
	b.screenshots("failing-endpoint")
}

func TestTenFailedMessagesFitOnALaptop(t *testing.T) {
	_, b := begin(t, `cmq queue create invoices; cmq topic create payments
cmq subscription create payments billing --queue invoices --format sns; cmq queue delete invoices --yes
seq 10 | cmq topic publish payments --lines
until cmq topic show payments | grep -q '10 failed'; do :; done`)
	b.do(chromedp.EmulateViewport(1366, 800))
	b.clicks = 0
	b.press("Topics")
	b.press("payments")
	b.follow(matching("td.warn a"))
	b.awaitText("The destination queue does not exist")
	b.requireClicksAtMost(3)
	b.wait(`document.querySelectorAll('#held tbody tr')[9].getBoundingClientRect().bottom <= 800`)
	b.screenshots("failed-messages")
}

func TestAdministratorCreatesAUserAndARestrictedKey(t *testing.T) {
	c := start(t)
	c.shell("cmq account create shop; cmq user create lead --account shop; cmq user grant lead account-admin --account shop")
	id, secret := c.newKey("lead --account shop")
	c.shell("export CMQ_SECRET_ID=" + id + " CMQ_SECRET_KEY=" + secret + "; cmq queue create orders; cmq queue create invoices")
	b := openTab(c)
	b.goTo("")
	b.signIn(id, secret)

	b.clicks = 0
	b.press("Access")
	for _, field := range [][2]string{{"user", "checkout"}, {"policy", "producer"}, {"queue", "orders"}} {
		b.click(matching("#colleague [name=" + field[0] + "]"))
		b.fill(field[0], field[1])
	}
	b.screenshots("team-1-access")
	b.press("Create user and key")
	b.requireClicksAtMost(6)
	b.screenshots("team-2-key")

	export := b.read(`document.querySelector('.made pre span').textContent`)
	c.shell(export + "; cmq send orders hello")
	for _, refused := range []string{"cmq receive orders", "cmq send invoices hello"} {
		c.requireOutput(export+"; ! "+refused, "lacks the permission")
	}
	b.press("I have copied it")
	b.press("Audit")
	b.wait(`/CreateUser\s+user checkout.*\s+.*lead/s.test(document.querySelector('main tbody').innerText)`)
	b.screenshots("team-3-audit")
	b.press("Cluster")
	b.awaitText("cmq key create --operator")
}
