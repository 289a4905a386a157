//go:build integration

package cli_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The service accepts only whole seconds, so a fraction is rounded up with a note.
func TestFractionsOfSeconds(t *testing.T) {
	f, url := newFakeService(t)
	for line, want := range map[string]string{
		"queue create q --visibility-timeout 1500ms": "cmq: --visibility-timeout 1.5s is rounded up to 2s, because the service accepts only whole seconds\n",
		"send q x --delay 1.5s":                      "cmq: --delay 1.5s is rounded up to 2s, because the service accepts only whole seconds\n",
		"send q x --delay 2s":                        "",
	} {
		call(t, url, "", "queue", "create", "q")
		_, _, errs := call(t, url, "", strings.Fields(line)...)
		require.True(t, strings.HasPrefix(errs, want), errs)
		require.Equal(t, "2", f.last.Get("visibilityTimeout")+f.last.Get("delaySeconds"))
	}
}
