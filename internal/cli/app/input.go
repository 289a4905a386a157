package app

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

// maxInputFileBytes limits the size of a file of definitions or prices. One queue takes about 300 bytes.
const maxInputFileBytes = 64 << 20

// ReadFileOrStdin reads a file, or standard input if name is "-". On a terminal it first prints the prompt.
func (a *App) ReadFileOrStdin(ctx context.Context, name, prompt string) ([]byte, error) {
	r := io.Reader(nil)
	if name == "-" {
		r = a.PromptStdin(ctx, prompt)
	} else {
		f, err := os.Open(name)
		if err != nil {
			return nil, exit.UsageError{Text: err.Error()}
		}
		defer f.Close()
		r = interrupt.NewReader(ctx, f)
	}
	data, err := io.ReadAll(io.LimitReader(r, maxInputFileBytes+1))
	switch {
	case errors.Is(err, context.Canceled):
		return nil, err
	case err != nil:
		return nil, exit.UsageError{Text: err.Error()}
	case len(data) > maxInputFileBytes:
		return nil, exit.Usagef("%s has more than the limit of %d bytes; is it the right file?", name, maxInputFileBytes)
	}
	return data, nil
}

// Confirm asks the user to type the name again, and returns an error if the user does not.
func (a *App) Confirm(ctx context.Context, thing, name, verb string) error {
	return a.ConfirmWord(ctx, fmt.Sprintf("Type the %s's name to %s it: ", thing, verb), name)
}

// ConfirmLoss asks the user to type word before a change of settings deletes messages in the cluster at address.
// Without a terminal it refuses at once. The question depends on the stored messages, so a script does not expect it:
// reading would consume the script's own input, or wait forever.
func (a *App) ConfirmLoss(ctx context.Context, address, word string) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("nothing was done: %w", err)
	}
	if !a.Interactive {
		return exit.Usagef("nothing was done, because the change may delete messages; to confirm that, add --yes")
	}
	fmt.Fprintf(a.Stderr, "The messages are deleted permanently. The address of the cluster is %s.\n", address)
	return a.ConfirmWord(ctx, fmt.Sprintf("Type %q to continue: ", word), word)
}

// ConfirmWord prints a question, and returns an error unless the user types word.
func (a *App) ConfirmWord(ctx context.Context, question, word string) error {
	fmt.Fprint(a.Stderr, question)
	line, _ := bufio.NewReader(interrupt.NewReader(ctx, a.Stdin)).ReadString('\n')
	if !a.Interactive || !strings.HasSuffix(line, "\n") {
		fmt.Fprintln(a.Stderr) // the terminal has not echoed a newline
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("nothing was done: %w", err)
	}
	if strings.TrimSpace(line) != word {
		return exit.Usagef("not confirmed, so nothing was done; use --yes to skip the confirmation")
	}
	return nil
}

// PromptStdin returns standard input as a reader that ctx can cancel. On a terminal it first prints a prompt.
func (a *App) PromptStdin(ctx context.Context, what string) io.Reader {
	if a.Interactive {
		fmt.Fprintf(a.Stderr, "%s, end with Ctrl-D\n", what)
	}
	return interrupt.NewReader(ctx, a.Stdin)
}
