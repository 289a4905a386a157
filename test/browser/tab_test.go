package browser

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// tab is a page that is open in Chromium. It wraps all uses of chromedp.
type tab struct {
	t     *testing.T
	ctx   context.Context
	c     *cluster
	width int64

	clicks int // the number of clicks so far, for tests that limit the number of clicks
}

// Widths of screens.
const wide, phone = 1280, 390

// waitTimeout limits waits that take only a moment on an idle machine.
const waitTimeout = 2 * time.Minute

// openTab opens an empty page, which shares no cookies or storage with other tests.
func openTab(c *cluster) *tab {
	ctx, cancel := chromedp.NewContext(chromium, chromedp.WithNewBrowserContext())
	c.t.Cleanup(cancel)
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(wide, 800)); err != nil { // the tab lives as long as this context
		c.t.Fatal(err)
	}
	return &tab{t: c.t, ctx: ctx, c: c, width: wide}
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		b.screenshot("failed-" + b.t.Name())
		b.t.Fatal(err)
	}
}

func (b *tab) open(address string) { b.t.Helper(); b.do(chromedp.Navigate(address)) }

// fill puts a text into the first visible field with this name.
func (b *tab) fill(field, text string) {
	b.t.Helper()
	b.wait(`(() => {
		const one = [...document.getElementsByName(` + quoted(field) + `)].find(e => e.checkVisibility())
		one.value = ` + quoted(text) + `
		return one.dispatchEvent(new Event('input', {bubbles: true})) && one.dispatchEvent(new Event('change'))
	})()`)
}

// click clicks the element that a JavaScript expression returns, as soon as there is such an element and nothing covers it. It clicks
// only once, even if the page is replaced before the browser has reported the click.
func (b *tab) click(element string) {
	b.t.Helper()
	b.clicks++
	b.run(`window.mustClick = true`)
	b.wait(`(() => {
		if (!window.mustClick) return true
		const target = ` + element + `
		target.scrollIntoView({block: 'center'})
		const box = target.getClientRects()[0]
		if (!target.contains(document.elementFromPoint(box.left + box.width / 2, box.top + box.height / 2))) throw Error('the element is covered')
		window.mustClick = false
		target.click()
		return true
	})()`)
}

// matching returns an expression for the first element that matches a CSS selector.
func matching(selector string) string { return `document.querySelector(` + quoted(selector) + `)` }

// labelled returns an expression for the first visible button, link or summary with this text. It ignores a count after the text.
func labelled(text string) string {
	return `['main button', 'main a', 'main summary', 'header :is(a, button)'].flatMap(s => [...document.querySelectorAll(s)])
		.find(e => e.checkVisibility() && !e.disabled && (e.querySelector('.count') ? e.firstChild : e).textContent.trim() === ` + quoted(text) + `)`
}

// press clicks the button or link with this text, and waits for the next page.
func (b *tab) press(text string) { b.t.Helper(); b.follow(labelled(text)) }

// openMenu opens the collapsed menu on a phone.
func (b *tab) openMenu() {
	b.t.Helper()
	b.wait(`!` + matching(".side nav") + `.checkVisibility()`)
	b.click(matching(".burger"))
}

// follow clicks an element, and waits for the next page. The CLI commands that the page shows must exist.
func (b *tab) follow(element string) {
	b.t.Helper()
	b.run(`window.leaving = true`)
	b.click(element)
	b.wait(`!window.leaving && document.readyState === 'complete'`)
	for command := range strings.Lines(b.read(`[...document.querySelectorAll('.cli > pre > span')].map(e => e.textContent).join('\n')`)) {
		b.c.requireCommandExists(strings.TrimSpace(command))
	}
}

// awaitText waits until a text is on the page.
func (b *tab) awaitText(text string) {
	b.t.Helper()
	b.wait(`document.readyState === 'complete' && document.body.innerText.includes(` + quoted(text) + `)`)
}

// whenTrue is a script that evaluates an expression now, and again after each event that can change its value. An exception counts as
// false, and is kept for the report of a failure.
const whenTrue = `new Promise(resolve => {
	const done = new AbortController(), observer = new MutationObserver(check)
	function check() {
		try { if (!(%s)) return } catch (error) { window.lastException = String(error); return }
		observer.disconnect()
		done.abort()
		resolve(true)
	}
	observer.observe(document, {subtree: true, childList: true, attributes: true, characterData: true})
	for (const event of ['readystatechange', 'focusin', 'input', 'keyup', 'toggle', 'resize']) addEventListener(event, check, {capture: true, signal: done.signal})
	check()
})`

// wait waits until a JavaScript expression is true. If another page is loaded meanwhile, the script fails, and runs again in that page.
func (b *tab) wait(expression string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	for {
		_, err := chromedp.Run(ctx, chromedp.Evaluate[bool](fmt.Sprintf(whenTrue, expression), chromedp.EvalAwaitPromise))
		if err == nil {
			return
		}
		if ctx.Err() != nil || strings.Contains(err.Error(), "SyntaxError") {
			b.screenshot("failed-" + b.t.Name())
			b.t.Fatalf("never true: %s (%v; %s); the page says:\n%s", expression, err, b.read(`window.lastException`), b.read(`document.querySelector('main').innerText`))
		}
	}
}

func (b *tab) run(script string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	if _, err := chromedp.Run(ctx, chromedp.Evaluate[any](script)); err != nil {
		b.t.Fatal(err)
	}
}

func (b *tab) read(expression string) string {
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	text, _ := chromedp.Run(ctx, chromedp.Evaluate[string](expression))
	return text
}

// screenshot saves an image of the whole page.
func (b *tab) screenshot(name string) {
	dir := os.Getenv("CMQ_SHOTS")
	if dir == "" {
		return
	}
	png, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644)
	}
	if err != nil {
		b.t.Error(err)
	}
}

// screenshots saves four images: wide and narrow, light and dark. It fails the test if the page is wider than the screen or a field
// has no label.
func (b *tab) screenshots(name string) {
	b.t.Helper()
	if fields := b.read(`[...document.querySelectorAll('input:not([type=hidden]), select, textarea')].filter(e => !e.labels.length && !e.ariaLabel).map(e => e.name).join()`); fields != "" {
		b.t.Errorf("%s has no label for %s", name, fields)
	}
	for screen, width := range map[string]int64{"wide": wide, "phone": phone} {
		b.do(chromedp.EmulateViewport(width, 800))
		if b.read(`String(document.documentElement.scrollWidth > innerWidth)`) != "false" {
			b.t.Errorf("%s is wider than %d pixels", name, width)
		}
		for _, theme := range themes() {
			b.run(`document.documentElement.dataset.theme = ` + quoted(theme))
			b.screenshot(name + "-" + screen + "-" + theme)
		}
	}
	b.resize(b.width)
}

// themes returns the themes of which screenshots are saved.
func themes() []string {
	if os.Getenv("CMQ_SHOTS") == "" {
		return nil
	}
	return []string{"dark", "light"}
}

func (b *tab) resize(width int64) {
	b.width = width
	b.do(chromedp.EmulateViewport(width, 800))
}

// keys types on the keyboard. A leading slash is the console's shortcut. It is handled separately, because chromedp would type it
// into the field although the page has consumed the key.
func (b *tab) keys(text string) {
	b.t.Helper()
	text, shortcut := strings.CutPrefix(text, "/")
	if shortcut {
		b.wait(`!document.activeElement.dispatchEvent(new KeyboardEvent('keydown', {key: '/', bubbles: true, cancelable: true}))`)
	}
	b.do(chromedp.KeyEvent(text))
}

// Special keys, in the encoding of chromedp.
const down, escape = "\u0301", "\x1b"

// goTo opens a page of the console.
func (b *tab) goTo(path string) { b.t.Helper(); b.open(b.c.address + "/console/" + path) }

func (b *tab) signIn(id, secret string) {
	b.t.Helper()
	b.fill("id", id)
	b.fill("secret", secret)
	b.press("Sign in")
}

// begin starts a cluster, runs commands against it, and signs in with a browser.
func begin(t *testing.T, script string, flags ...string) (*cluster, *tab) {
	c := start(t, flags...)
	c.shell(script)
	b := openTab(c)
	b.goTo("")
	b.signIn(c.id, c.secret)
	b.fill("every", "2")
	return c, b
}
