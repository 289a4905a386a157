//go:build integration

package cli_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// interruptedTerminal is a terminal at which the user types a text and then presses Ctrl-C.
type interruptedTerminal struct {
	t    *testing.T
	text string
}

func (b *interruptedTerminal) Read(p []byte) (n int, err error) {
	if b.text == "" {
		sendInterrupt(b.t)
		select {} // a signal does not interrupt a read from a terminal
	}
	n = copy(p, b.text)
	b.text = b.text[n:]
	return n, nil
}

func TestInterruptEndsCommandsThatWaitForTyping(t *testing.T) {
	f, url := newFakeService(t)
	call(t, url, "", "queue", "create", "q")
	for line, prompt := range map[string]string{
		"send q":          "type the message, end with Ctrl-D",
		"send q --lines":  "type one message per line, end with Ctrl-D",
		"topic publish q": "type the message, end with Ctrl-D",
		"queue delete q":  "Type the queue's name",
		"queue clear q":   "Type the queue's name",
		"topic delete q":  "Type the topic's name",
	} {
		for _, text := range []string{"", "q"} {
			f.last = nil
			var out, errs bytes.Buffer
			a := &app.App{Stdin: &interruptedTerminal{t, text}, Stdout: &out, Stderr: &errs, Interactive: true,
				Environ: []string{"HOME=" + t.TempDir(), "CMQ_ENDPOINT=" + url, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b"}}
			require.Equal(t, exit.Interrupted, cli.Run(t.Context(), a, cli.StartNode, strings.Fields(line)), line)
			require.Contains(t, errs.String(), prompt, line)
			require.NotContains(t, errs.String(), "may or may not", line)
			reads := []string{"", "GetQueueAttributes", "GetTopicAttributes"} // the question names what would be lost
			require.Contains(t, reads, f.last.Get("Action"), "%s: nothing is done with what was half typed", line)
		}
	}
}
