package browser

import (
	"regexp"
	"testing"
)

// shop is a script that creates a queue with orders, a dead-letter queue, and some other queues.
const shop = `cmq queue create orders-dead
cmq queue create orders --dead-letter orders-dead --max-receives 3 --rewind 24h --visibility-timeout 10m
for q in invoices mail-outbound thumbnails; do cmq queue create $q; done
for i in $(seq 17 28); do echo '{"order":'$i',"sku":"A-1"}'; done | cmq send orders --lines
`

// stuck is a script that moves the first order to the dead-letter queue.
const stuck = `cmq dead-letter orders $(cmq receive orders | awk 'NR == 2 { print $2 }') --error 'no stock for <A-1>'
until cmq queue peek orders-dead | grep -q A-1; do :; done
`

func TestFirstMessage(t *testing.T) {
	c := start(t)
	b := openTab(c)
	b.open(c.address + "/")
	b.screenshots("signin")
	b.signIn(c.id, c.secret)
	b.awaitText("Your first message")
	b.screenshots("first")
	b.press("Create the queue")
	c.shell("cmq queue set hello --visibility-timeout 1h") // so that the receipt handle stays valid on a busy machine
	b.fill("body", `{"hello": `)
	b.awaitText("not valid JSON")
	b.fill("body", `{"hello": "world"}`)
	b.awaitText("Valid JSON")
	b.screenshots("send")
	b.press("Send message")
	b.awaitText("was stored")
	b.press("Next: receive it")
	b.press("Receive one message")
	b.awaitText("{\n  \"hello\": \"world\"\n}")
	b.screenshots("receive")
	b.press("Delete the message")
	b.awaitText("sent, received and deleted a message")
	b.screenshots("use")
	c.requireOutput(b.read(`document.querySelector('details:last-of-type pre span').textContent`), `"msgId"`) // the lines for curl
	c.requireOutput("cmq receive hello --body", "hello")
}

func TestFindAndRedriveAStuckOrder(t *testing.T) {
	c, b := begin(t, shop+stuck)
	b.press("orders")
	b.press("Dead letters")
	b.screenshots("dead-letters")
	b.press("Messages")
	b.screenshots("messages")
	b.fill("json", "order=17")
	b.press("Find")
	b.press("Search the dead-letter queue")
	b.press(`{"order":17,"sku":"A-1"}`)
	b.awaitText("no stock for <A-1>")
	b.awaitText(`"order": 17,`)
	b.screenshots("message")
	b.press("Redrive to orders")
	b.awaitText("Messages that match: 1.")
	b.screenshots("dry-run")
	b.press("Redrive dead letters")
	b.awaitText("1 processed.")
	b.screenshots("jobs")
	c.requireOutput("cmq queue peek orders --json-path order=17", "ready")
}

func TestCreateAQueue(t *testing.T) {
	c, b := begin(t, shop)
	b.press("Queues")
	b.press("New queue")
	b.wait(`[...document.querySelectorAll('#page input')].filter(e => e.checkVisibility()).map(e => e.name).join() === 'fifo,fifo,name'`)
	b.fill("name", "refunds")
	b.screenshots("new-queue")
	b.click(matching("main summary"))
	b.fill("visibilityTimeout", "2m")
	b.screenshots("new-queue-open")
	b.press("Create the queue")
	b.awaitText("2 min")
	c.requireOutput("cmq queue list", "refunds")
}

func TestEditIsVisibleBesideALongDeadLetter(t *testing.T) {
	_, b := begin(t, `cmq queue create failed; cmq queue create orders.fifo --fifo --dead-letter failed --max-receives 5
		cmq send orders.fifo $(printf '%0200d' 1) --group g --attribute total:Number=17
		cmq dead-letter orders.fifo $(cmq receive orders.fifo -o json | sed 's/.*"receiptHandle": *"\([0-9]*\)".*/\1/')
		until cmq queue peek failed --body | grep -q 1; do sleep 0.1; done`)
	b.press("Queues")
	b.press("failed")
	b.press("Dead letters")
	for _, width := range []int64{phone, 1024, wide} {
		b.resize(width)
		b.wait(`(table => table && table.scrollWidth <= table.clientWidth)(document.querySelector('.table:has(#held)'))`)
	}
	b.press("Edit")
	b.wait(`document.querySelector('textarea[name=header]')?.value === 'total:Number=17'`)
}

func TestFindTheSlowConsumer(t *testing.T) {
	c, b := begin(t, shop+"cmq user create billing; cmq user grant billing consumer")
	id, secret := c.newKey("billing")
	c.shell("cmq receive orders --limit 4 --secret-id " + id + " --secret-key " + secret + "; cmq receive orders")
	b.press("Overview")
	b.press("orders")
	b.press("Consumers")
	b.wait(`/^` + id + `.*billing\s+4\s/.test(document.querySelector('#consumers tbody tr').innerText)`)
	b.screenshots("consumers")
}

func TestTraceADeletedMessage(t *testing.T) {
	c, b := begin(t, "cmq queue create orders")
	id := regexp.MustCompile(`\d{6,}`).FindString(c.shell("cmq send orders paid"))
	c.shell("cmq receive orders --delete")
	b.keys("/" + id + "\r")
	b.awaitText("Received #1")
	b.awaitText("Deleted")
	b.screenshots("trace")
}

func TestConcurrentSettingsChange(t *testing.T) {
	c, b := begin(t, shop)
	b.press("orders")
	b.press("Settings")
	b.screenshots("settings")
	c.shell("cmq queue set orders --max-size 2048 --retention 48h")
	b.fill("visibilityTimeout", "2m")
	b.fill("msgRetentionSeconds", "7d")
	b.press("Review changes")
	b.awaitText("Another user has changed “Retention”")
	b.screenshots("diff")
	b.press("Save")
	b.wait(`['visibilityTimeout', 'msgRetentionSeconds', 'maxMsgSize'].map(n => document.getElementsByName(n)[0].value).join() === '2m,7d,2048'`)
}

func TestSendAFile(t *testing.T) {
	_, b := begin(t, "cmq queue create files")
	b.goTo("queue/files/send")
	b.run(`{ const files = new DataTransfer(); files.items.add(new File([new Uint8Array([0, 255, 13, 10])], 'a.bin')); document.querySelector('[type=file]').files = files.files; true }`)
	b.press("Send message")
	b.press("View message")
	b.press("Send a copy")
	b.press("View message")
	b.press("Hex")
	b.awaitText("00 ff 0d 0a")
	b.awaitText("2 ready")
}

func TestPublishWithAPreview(t *testing.T) {
	c, b := begin(t, shop)
	b.press("Topics")
	b.fill("name", "order-events")
	b.screenshots("topics")
	b.press("Create the topic")
	b.press("New subscription")
	b.fill("subscription", "billing")
	b.fill("endpoint", "invoices")
	b.fill("tags", "paid")
	b.screenshots("subscribe")
	b.press("Subscribe")
	c.shell("cmq subscription create order-events mail --queue mail-outbound --tag shipped")
	b.awaitText("mail-outbound")
	b.screenshots("topic")
	b.press("Publish")
	b.fill("body", "order 17")
	b.fill("tags", "paid")
	b.press("Preview subscriptions")
	b.wait(`/Matching subscriptions\s+billing\s+Other subscriptions\s+mail/.test(document.body.innerText)`)
	b.screenshots("publish")
	b.press("Publish message")
	b.press("Show trace")
	b.awaitText("Arrived")
	c.requireOutput("cmq receive invoices --body", "order 17")
}

func TestCleanUpByKeyboard(t *testing.T) {
	c, b := begin(t, shop)
	b.press("Queues")
	b.keys("/" + down + " " + escape)
	b.wait(`!document.querySelector('.pick :checked')`)
	b.keys("/" + down + " " + down + " ")
	b.awaitText("refresh paused")
	b.screenshots("queues")
	b.press("Delete selected…")
	b.awaitText("mail-outbound (messages: 0)")
	b.keys("delete 2\r")
	b.awaitText("1 to 3 of 3")
	c.requireOutput("cmq queue list | grep -c -e invoices -e mail || true", "0")
}

func TestInChinese(t *testing.T) {
	_, b := begin(t, shop+stuck)
	b.press("Access")
	b.press("中文")
	b.screenshots("zh-access")
	b.press("概览")
	b.awaitText("吞吐")
	b.wait(matching(".alarms") + `.innerText.includes('出现死信')`)
	b.screenshots("zh-overview")
	b.press("队列")
	b.screenshots("zh-queues")
	b.press("orders")
	b.screenshots("zh-queue")
	b.press("设置")
	b.fill("visibilityTimeout", "2 分钟")
	b.screenshots("zh-settings")
	b.press("预览更改")
	b.awaitText("--visibility-timeout=2m")
	b.press("保存")
	b.follow(matching(".tabs [href$=dead-letters]"))
	b.press(`{"order":17,"sku":"A-1"}`)
	b.awaitText("成为死信")
	b.screenshots("zh-message")
	b.press("告警")
	b.screenshots("zh-alarms")
	b.press("规则")
	b.screenshots("zh-rules")
	b.goTo("queue/orders/send")
	b.run(`document.querySelector('[name=body]').value = 'draft'`)
	b.press("EN")
	b.wait(`document.documentElement.lang === 'en' && document.querySelector('[name=body]')?.value === 'draft'`)
}
