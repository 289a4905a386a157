package browser

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestAnswerAnAlarmOnAPhone(t *testing.T) {
	c := start(t)
	c.shell(shop + stuck)
	b := openTab(c)
	b.goTo("")
	b.signIn(c.newKey("")) // unlike the key of cmq dev, it cannot acknowledge alarms
	b.fill("every", "2")
	b.resize(phone)
	b.wait(matching(".burger .count") + `.innerText === '1'`)
	b.openMenu()
	b.screenshot("menu-phone")
	b.press("Alarms")
	b.press("Sign in →")
	b.signIn(c.newKey("--operator"))
	b.fill("comment", "restocking A-1")
	b.screenshots("alarms")
	b.press("Acknowledge")
	b.awaitText("restocking A-1")
	b.openMenu()
	b.press("Overview")
	b.screenshots("overview")
	b.press("queue orders-dead")
	b.press("Move and rewind")
	b.press("Dry run")
	b.press("Redrive dead letters")
	b.openMenu()
	b.press("Alarms")
	b.press("History")
	b.awaitText("acknowledged")
	b.screenshots("alarm-history")
}

func TestSetUpAnAlarm(t *testing.T) {
	notifications := make(chan string, 16)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		notifications <- string(body)
	}))
	t.Cleanup(hook.Close)
	_, b := begin(t, shop)
	b.press("Alarms")
	b.press("Channels")
	b.fill("name", "on-call")
	b.fill("address", hook.URL)
	b.press("Save")
	b.press("Send a test")
	b.awaitText("accepted the test")
	b.screenshots("channels")
	b.press("Rules")
	b.press("New rule")
	b.fill("name", "long-backlog")
	b.screenshots("rule")
	b.press("Save")
	b.press("long-backlog")
	for name, value := range map[string]string{
		"threshold": "10", "for": "0s", "clear": "5", "clearFor": "1m", "match": "ord*", "except": "*-dead", "account": "1", "severity": "critical", "channels": "on-call", "advice": "Add workers.",
	} {
		b.fill(name, value)
	}
	b.press("Review changes")
	b.press("Save")
	for body := ""; !strings.Contains(body, "long-backlog"); {
		select {
		case body = <-notifications:
		case <-time.After(waitTimeout):
			t.Fatal("the channel got no notification")
		}
	}
	b.press("Firing")
	b.press("Silence…")
	b.press("Silence")
	b.awaitText("End now")
}

func TestKeyForAColleagueWhoMayOnlySend(t *testing.T) {
	c, b := begin(t, shop)
	b.press("Access")
	b.fill("user", "shop-front")
	b.fill("queue", "orders")
	b.press("Create user and key")
	b.screenshots("key")
	export := b.read(`document.querySelector('.made pre span').textContent`)
	c.requireOutput(export+"; cmq send orders hello; ! cmq receive orders", "lacks the permission")
	b.press("I have copied it")
	b.screenshots("access")
	for _, tab := range []string{"Policies", "New policy", "Shares", "Quotas", "Accounts", "Audit", "Queues", "orders", "Activity", "Permissions"} {
		b.press(tab)
	}
	b.screenshots("permissions")
	b.press("no")
	b.awaitText("Denied.")
	b.screenshots("explain")

	b.press("Sign out")
	key := regexp.MustCompile(`ID=(\w+) .*KEY=(\w+)`).FindStringSubmatch(export)
	b.signIn(key[1], key[2])
	b.press("orders")
	b.wait(matching(".top .actions button:disabled") + `.textContent === 'Receive'`)
	b.goTo("queue/orders/receive")
	b.awaitText("Not available:")
}
