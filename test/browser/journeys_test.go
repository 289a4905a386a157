package browser

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestJourneys(t *testing.T) {
	b := openTab(t)
	c := start(t)

	// Somebody opens the address that cmq dev has printed, or only the host.
	b.open(c.address + "/")
	b.sees("Sign in")
	b.pictures("signin")
	b.fill("[name=id]", c.id)
	b.fill("[name=secret]", c.secret)
	b.press("Sign in")
	b.sees("Your first message")
	b.pictures("first")

	// The first message, without a terminal.
	b.press("Queues")
	b.press("New queue")
	b.fill("[name=name]", "orders-dead")
	b.pictures("new-queue")
	b.press("Create the queue")
	b.sees("The queue is there.")
	b.press("Queues")
	b.press("New queue")
	b.fill("[name=name]", "orders")
	b.fill("[name=rewindSeconds]", "1d")
	b.fill("[name=deadLetter]", "orders-dead")
	b.fill("[name=receives]", "3")
	b.press("Create the queue")
	b.sees("The queue is there.")
	b.press("Send")
	b.fill("[name=body]", `{"id": 17, "sku": "A-1", "amount": 3}`)
	b.pictures("send")
	b.press("Send it")
	b.sees("is stored")
	b.press("Look at it")
	b.sees("searched 1 messages, found 1")
	for i := range 30 {
		c.cmq("queue", "create", fmt.Sprintf("service-%02d-events", i))
	}
	for range 5 {
		c.cmq("send", "orders", `{"id":17,"sku":"A-1","amount":3}`)
	}
	c.cmq("receive", "orders")
	b.press("Overview")
	b.sees("Most messages")
	b.pictures("overview")
	b.press("Queues")
	b.pictures("queues")
	b.press("orders")
	b.sees("Use it")
	b.pictures("queue")

	// A stuck order is found and put back.
	handle := strings.Fields(c.cmq("receive", "orders"))
	c.cmq("dead-letter", "orders", handle[6], "--error", "no stock for <A-1>")
	for latest := time.Now().Add(patience); !strings.Contains(c.cmq("queue", "peek", "orders-dead"), "A-1"); { // it is on its way
		if time.Now().After(latest) {
			t.Fatal("the dead letter never arrived")
		}
	}
	b.press("Messages")
	b.pictures("messages")
	b.press("Overview")
	b.press("orders")
	b.press("orders-dead")
	b.press("Messages")
	b.sees("sku")
	b.press(`{"id":17,"sku":"A-1","amount":3}`)
	b.sees("About it")
	b.pictures("message")
	b.press("Move and rewind")
	b.pictures("jobs")
	b.press("Put dead letters back")
	b.sees("The job has begun.")
	b.press("Settings")
	b.pictures("settings")
	b.press("Delete the queue")
	b.pictures("delete")
	b.press("Queues")
	b.press("orders")

	// Numbers are fresh without a hand.
	const ready = `document.querySelector('#numbers dd').innerText`
	b.run(`window.before = ` + ready)
	c.cmq("send", "orders", "one more")
	b.wait(ready + ` === String(Number(window.before) + 1)`)
	b.sees("live")
	b.press("中文")
	b.sees("死信队列")
	b.pictures("queue-zh")
	b.press("EN")

	// What is published reaches a queue.
	b.press("Topics")
	b.run(`document.querySelector('main details').open = true`)
	b.fill("[name=name]", "order-events")
	b.press("New topic")
	b.sees("The topic is there.")
	b.fill("[name=subscription]", "to-orders")
	b.fill("[name=endpoint]", "orders")
	b.press("Subscribe")
	b.sees("to-orders")
	b.pictures("topic")
	b.press("Topics")
	b.pictures("topics")

	// An operator looks at the cluster, and makes a key for a colleague who may only send.
	b.press("Cluster")
	b.sees("This page is for operators.")
	b.pictures("needs-operator")
	key := strings.Fields(c.cmq("key", "create", "--operator", "--admin", c.admin))
	b.fill("[name=id]", key[2])
	b.fill("[name=secret]", key[5])
	b.press("Sign in")
	b.sees("All nodes answer (1).")
	b.pictures("cluster")
	b.press("Access")
	b.fill("input[name=user]", "ann")
	b.press("New user")
	b.sees("may do nothing yet")
	b.fill("form.fields select[name=policy]", "producer")
	b.fill("form.fields [name=queue]", "orders")
	b.press("Give a policy")
	b.sees("producer on queue orders")
	b.press("New key")
	b.sees("Copy it now")
	b.wait(`[...document.querySelectorAll('tr')].some(row => row.innerText.startsWith('AKID') && row.innerText.includes('ann'))`)
	b.pictures("access")
	b.press("Audit")
	b.sees("CreateQueue")
	b.pictures("audit")
	b.press("Usage")
	b.pictures("usage")

	// A queue is deleted while somebody looks at it.
	b.open(c.address + "/console/queue/service-00-events")
	b.sees("Use it")
	c.cmq("queue", "delete", "service-00-events", "--yes")
	b.sees("It may have been deleted while you looked at it.")
}
