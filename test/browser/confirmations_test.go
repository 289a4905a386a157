package browser

import "testing"

func TestConfirmationsSayWhatHasChanged(t *testing.T) {
	c, b := begin(t, `cmq queue create q; cmq send q first; cmq topic create t; cmq subscription create t s --queue q`)
	b.press("q")
	b.press("Settings")
	b.press("Delete the queue")
	b.awaitText("The subscription t/s delivers to this queue")
	c.shell("cmq queue delete q --yes; cmq queue create q")
	b.fill("confirm", "q")
	b.follow(matching("form.confirm button.danger"))
	b.awaitText("was replaced by another of the same name")
	b.screenshots("replaced")

	b.press("Topics")
	b.press("t")
	b.press("Publish")
	b.fill("body", "text")
	b.run(`{
		const chosen = new DataTransfer()
		chosen.items.add(new File(['from the file'], 'order.txt'))
		document.querySelector('[name=file]').files = chosen.files
	}`)
	b.press("Preview subscriptions")
	b.awaitText("The body is the file order.txt")
	b.screenshots("kept-file")
	b.press("Publish message")
	c.shell("cmq receive q --wait 10s | grep 'from the file'")
}
