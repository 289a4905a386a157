package browser

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"sync/atomic"
	"testing"
)

func TestSupportSeesHurriesAndResendsADelivery(t *testing.T) {
	var repaired atomic.Bool
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !repaired.Load() {
			w.Header().Set("Retry-After", "3600")
			http.Error(w, "<b>no database</b>", http.StatusInternalServerError)
		}
	}))
	t.Cleanup(endpoint.Close)
	c, b := begin(t, `cmq topic create payments --rewind 1d; cmq queue create books
cmq subscription create payments books --queue books
cmq subscription create payments direct --http `+endpoint.URL+`
cmq subscription create payments shop --agent plant --http `+endpoint.URL+`
cmq topic publish payments paid
until cmq subscription deliveries payments direct | grep -q failed; do :; done`)
	agent := exec.Command(binary, "agent", "--name", "plant", "--push-allow", "127.0.0.0/8")
	agent.Env = []string{"CMQ_ENDPOINT=" + c.address, "CMQ_SECRET_ID=" + c.id, "CMQ_SECRET_KEY=" + c.secret}
	agent.Env = append(agent.Env, "HOME="+c.dir)
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = agent.Process.Kill()
		_ = agent.Wait()
	})
	c.shell(`until cmq subscription deliveries payments shop | grep -q database; do :; done`)
	awaitDelivered := func(n string) {
		c.shell(`until [ $(cmq subscription deliveries payments direct | grep -c delivered) = ` + n + ` ]; do :; done`)
	}
	b.goTo("topic/payments")
	b.follow(matching("form:has([value=direct]) [value=test]"))
	b.awaitText("The response is not shown")
	b.press("shop")
	b.press("Deliveries")
	b.awaitText("<b>no database</b>")
	b.screenshots("deliveries-response")

	repaired.Store(true)
	b.goTo("topic/payments/subscription/direct/deliveries")
	b.press("Retry now")
	b.awaitText("The waiting retries are due now")
	awaitDelivered("1")
	b.press("中文")
	b.press("重新发送")
	b.awaitText("消息的 ID 保持不变")
	b.screenshots("zh-resend")
	b.press("重新发送")
	b.awaitText("消息已加入投递队列")
	awaitDelivered("2")
	b.goTo("topic/payments/subscription/direct/deliveries?outcome=delivered")
	b.wait(`document.querySelectorAll('tbody tr').length == 2`)
	b.screenshots("zh-deliveries")

	id := b.read(matching("tbody a") + ".innerText")
	b.goTo("topic/payments/subscription/books")
	b.fill("resend", id)
	b.press("重新发送")
	b.press("重新发送")
	b.awaitText("消息已加入投递队列")
	b.screenshots("zh-resend-to-queue")
}
