package browser

import (
	"flag"
	"os"
	"testing"

	"github.com/chromedp/chromedp"
)

var update = flag.Bool("update", false, "write the README's screenshot to docs/console.png")

// The README shows a queue of the demo, with its SNS topic and its dead letters.
// With -update, this test replaces that screenshot.
func TestReadmeScreenshot(t *testing.T) {
	_, b := begin(t, "", "--demo")
	b.goTo("queue/cmq-demo-orders.fifo")
	b.awaitText("cmq-demo-checkout.fifo")
	b.wait(`document.querySelector('.flow dd.warn') !== null`)
	if *update { // a line in the charts takes about a minute
		b.wait(`document.querySelector('.chart path.s0')?.getAttribute('d').split('L').length > 5`)
	}
	b.run(`document.documentElement.dataset.theme = 'light'`)
	b.do(chromedp.EmulateViewport(1366, 800))
	png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	if err != nil {
		t.Fatal(err)
	}
	const maxBytes = 150 << 10 // every version stays in the repository's history
	if len(png) > maxBytes {
		t.Fatalf("the screenshot has %d bytes; the limit is %d", len(png), maxBytes)
	}
	if *update {
		if err := os.WriteFile("../../docs/console.png", png, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
