package browser

import "testing"

func TestMessageIsDeletedBesideAJobWhoseRowHasItsFilter(t *testing.T) {
	_, b := begin(t, `cmq queue create orders; cmq queue create spare
for i in $(seq 100); do echo "{\"kind\":\"slow\",\"n\":$i}"; done | cmq send orders --lines
cmq send orders unwanted`)
	b.resize(1280)
	b.goTo("queue/orders/jobs")
	b.fill("target", "spare")
	b.fill("rate", "1")
	b.fill("json", "kind=slow")
	b.press("Dry run")
	b.press("Move to another queue")
	b.awaitText("Ready messages when the job started: 101.")
	b.awaitText("kind=slow")
	b.wait(allInView)
	b.screenshots("job-row")

	b.goTo("queue/orders/messages?search=unwanted")
	b.press("unwanted")
	b.screenshot("ready-message")
	b.press("Delete")
	b.press("Delete")
	b.awaitText("Deleted")
}

func TestPagesShowReschedulesTagsAndDeletedQueues(t *testing.T) {
	_, b := begin(t, `cmq queue create orders; cmq send orders first; cmq queue delete orders --yes
cmq queue create orders; cmq send orders later --delay 1h
cmq topic create news --rewind 1h; cmq subscription create news all --queue orders
cmq topic publish news headline --tag urgent`)
	b.resize(1280)
	b.goTo("queue/orders/messages?state=delayed")
	b.press("later")
	b.fill("delay", "2h")
	b.press("Reschedule")
	b.awaitText("Rescheduled")
	b.screenshot("rescheduled")

	b.goTo("topic/news/messages")
	b.press("headline")
	b.awaitText("urgent")
	b.screenshot("tags")

	b.goTo("usage")
	b.awaitText("orders deleted")
	b.screenshot("usage-deleted")

	b.goTo("access/accounts")
	b.fill("name", "shop")
	b.follow(matching(`button[value="create"]`))
	b.screenshots("root-key")
	b.press("Create an administrator")
	b.wait(matching(`select[name="policy"]`) + `.value === 'account-admin'`)
}
