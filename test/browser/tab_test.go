package browser

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// tab is a page that is open in Chromium. Everything that the tests want of chromedp is here.
type tab struct {
	t   *testing.T
	ctx context.Context
}

// patience bounds what takes a moment when the machine has nothing else to do.
const patience = time.Minute

// openTab starts a browser with nothing in it.
func openTab(t *testing.T) *tab {
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatal("no chromium is on the PATH; make browser installs it")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.UserDataDir(t.TempDir()),
		chromedp.DisableGPU, chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // without it Chromium does not start for root
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*patience)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(1280, 800)); err != nil { // the browser lives as long as this context
		t.Fatal(err)
	}
	return &tab{t, ctx}
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		b.picture("failed")
		b.t.Fatal(err)
	}
}

func (b *tab) open(address string) { b.t.Helper(); b.do(chromedp.Navigate(address)) }

// fill puts a text into a field, which is empty or has something else in it.
func (b *tab) fill(field, text string) {
	b.t.Helper()
	b.do(chromedp.SetValue(chromedp.CSS(field), text))
}

// press presses the button, or follows the link, that has this text, and waits for the next page.
func (b *tab) press(text string) {
	b.t.Helper()
	b.run(`window.leaving = true`)
	b.wait(`(() => {
		const one = [...document.querySelectorAll('main a, main button, header a, header button')].find(e => e.textContent.trim() === ` + quoted(text) + ` && !e.disabled)
		if (one) one.click()
		return Boolean(one)
	})()`)
	b.wait(`!window.leaving && document.readyState === 'complete'`)
}

// sees waits until a text is on the page.
func (b *tab) sees(text string) {
	b.t.Helper()
	b.wait(`document.body.innerText.includes(` + quoted(text) + `)`)
}

// wait waits until an expression is true, also of another page that comes meanwhile.
func (b *tab) wait(expression string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	for {
		ok, err := chromedp.Run(ctx, chromedp.Evaluate[bool](expression))
		if ok {
			return
		}
		if ctx.Err() != nil {
			b.picture("failed")
			b.t.Fatalf("never true: %s (%v); the page says:\n%s", expression, err, b.text())
		}
	}
}

func (b *tab) run(script string) {
	b.t.Helper()
	if _, err := chromedp.Run(b.ctx, chromedp.Evaluate[any](script)); err != nil {
		b.t.Fatal(err)
	}
}

func (b *tab) text() string {
	text, _ := chromedp.Run(b.ctx, chromedp.Evaluate[string](`document.body.innerText`))
	return text
}

// picture leaves one of the whole page.
func (b *tab) picture(name string) {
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

// pictures leaves four: wide and narrow, light and dark. A page that is wider than the screen of a phone is a mistake.
func (b *tab) pictures(name string) {
	b.t.Helper()
	for _, width := range []int64{1280, 390} {
		b.do(chromedp.EmulateViewport(width, 800))
		b.wait(`document.documentElement.scrollWidth <= window.innerWidth`)
		for _, theme := range []string{"light", "dark"} {
			b.run(`document.documentElement.dataset.theme = ` + quoted(theme))
			b.picture(name + "-" + map[int64]string{1280: "wide", 390: "phone"}[width] + "-" + theme)
		}
	}
	b.do(chromedp.EmulateViewport(1280, 800))
}
