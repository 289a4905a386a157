package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
)

var (
	binary   = os.Getenv("CMQ_BINARY") // the cmq that all tests run
	chromium context.Context           // the browser in which all tests open their tabs
)

func TestMain(m *testing.M) {
	if err := runTests(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runTests(m *testing.M) error {
	path, err := exec.LookPath("chromium")
	if err != nil {
		return errors.New("chromium is not on the PATH; on Debian, install the package chromium, and fonts-noto-cjk for screenshots in Chinese")
	}
	dir, err := os.MkdirTemp("", "cmq-browser")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if binary == "" {
		binary = filepath.Join(dir, "cmq")
		if out, err := exec.Command("go", "build", "-C", "../..", "-ldflags=-s -w", "-o", binary, "./cmd/cmq").CombinedOutput(); err != nil {
			return fmt.Errorf("building cmq: %w: %s", err, out)
		}
	}
	allocator, stop := chromedp.NewExecAllocator(context.Background(), chromiumOptions(path)...)
	defer stop()
	chromium, stop = chromedp.NewContext(allocator)
	defer stop()
	if err := chromedp.Do(chromium); err != nil {
		return fmt.Errorf("starting %s: %w", path, err)
	}
	m.Run()
	return nil
}

// chromiumOptions returns the options for a browser that talks only to 127.0.0.1. Its background services are off, it ignores
// proxy settings, and it resolves no other host name or address. It still asks the kernel for an IPv6 route, with a UDP socket on
// which it sends nothing.
func chromiumOptions(path string) []chromedp.ExecAllocatorOption {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.WSURLReadTimeout(waitTimeout),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
		// These features start processes or keep pages in memory, which only costs time here.
		chromedp.Flag("disable-features", "Translate,BackForwardCache,RenderDocument,SpareRendererForSitePerProcess,OptimizationHints,OptimizationGuideOnDeviceModel,AutofillServerCommunication,PaintHolding"))
	for _, flag := range []string{"disable-background-networking", "disable-component-update", "disable-domain-reliability", "disable-quic", "disable-sync", "no-pings", "no-proxy-server", "disable-software-rasterizer"} {
		options = append(options, chromedp.Flag(flag, true))
	}
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // without it Chromium does not start for root
	}
	return options
}
