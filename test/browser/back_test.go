package browser

import (
	"testing"
)

// back goes to the previous page, as the browser's button does.
func (b *tab) back() {
	b.t.Helper()
	b.run(`window.leaving = true, setTimeout(() => history.back()), 0`)
	b.wait(`!window.leaving && document.readyState === 'complete'`)
}

func TestBackAndSendDoesNotStoreAMessageTwice(t *testing.T) {
	c, b := begin(t, `cmq queue create q
		cmq topic create t
		cmq subscription create t s --queue q`)
	for path, button := range map[string]string{"queue/q/send": "Send message", "topic/t/publish": "Publish message"} {
		b.goTo(path)
		b.run(matching("[name=body]") + `.focus()`)
		b.keys("once") // the browser restores only what the user has typed
		b.press(button)
		b.back()
		b.press(button)
		if b.read(`String(`+matching(".done")+`)`) != "null" {
			t.Errorf("%s has stored the message again", path)
		}
	}
	c.requireOutput(`until [ "$(cmq queue peek q | grep -c once)" -ge 2 ]; do sleep 0.1; done
		echo "count $(cmq queue peek q | grep -c once)."`, "count 2.")
}

func TestAccessActsOnTheAccountThatItShowsAfterBack(t *testing.T) {
	c, b := begin(t, `cmq account create shop`)
	b.goTo("access?account=1")
	heading := b.read(matching("h1") + `.textContent`)
	b.click(labelled("Switch account"))
	b.screenshots("switch-account")
	b.follow(matching(".accounts a"))
	b.wait(matching("h1") + `.textContent.includes('account shop (')`)

	b.back()
	b.wait(matching("h1") + `.textContent === ` + quoted(heading) + ` && ` + quoted(heading) + `.endsWith('(1)')`)
	b.wait(`!` + matching("main .top :is(select, input)"))
	b.fill("user", "anna")
	b.fill("policy", "account-admin")
	b.press("Create user and key")
	c.requireOutput("cmq user list --account 1", "anna")
	c.requireOutput("cmq user list --account shop | grep -c anna || true", "0")
}

func TestTableOfNodesFitsAWideScreen(t *testing.T) {
	_, b := begin(t, `true`, "--nodes", "3")
	for _, language := range []string{"EN", "中文"} {
		b.goTo("cluster")
		b.press(language)
		b.wait(`document.querySelectorAll('#node-table tbody tr').length === 3`)
		b.screenshot("nodes-" + language)
		box := matching("#node-table") + `.parentNode`
		if excess := b.read(`String(` + box + `.scrollWidth - ` + box + `.clientWidth)`); excess != "0" {
			t.Errorf("in %s, the table is %s pixels too wide for a screen of %d", language, excess, wide)
		}
	}
}
