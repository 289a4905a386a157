package messagecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// resender runs cmq queue resend.
type resender struct {
	client.ResendOptions
	body, file  string
	set, remove []string // headers
}

// resentView is the JSON form of the result.
type resentView struct {
	ID       string `json:"msgId"`
	Original string `json:"originalMsgId"`
	To       string `json:"sentTo"`
	Deleted  bool   `json:"originalDeleted"`
}

func queueResend(a *app.App) *cobra.Command {
	var r resender
	cmd := &cobra.Command{
		Use: "resend NAME ID", Short: "edit a dead letter and send it to its source", Args: cmdline.ExactArgs("NAME", "ID"),
		Long: "Sends a copy of a dead letter to the queue or subscription that it came from, and then deletes the dead letter from the dead-letter\n" +
			"queue NAME. The flags change the body and the headers of the copy. The copy has a new id, and cmq trace links the two messages.",
		Example: "  cmq queue resend failed-orders 4503599627395072 --body '{\"customer\":17}' --header fixed-by=ann",
	}
	f := cmd.Flags()
	f.StringVar(&r.body, "body", "", "the new body")
	f.StringVar(&r.file, "file", "", "read the new body from this `FILE`, byte for byte; - is standard input")
	f.StringArrayVar(&r.set, "header", nil, "add or change a header, given as `NAME=TEXT`; may be repeated")
	f.StringArrayVar(&r.remove, "remove-header", nil, "remove the header with this `NAME`; may be repeated")
	f.BoolVar(&r.Keep, "keep", false, "do not delete the dead letter")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if id, ok := api.ParseMsgID(args[1]); !ok || id == 0 {
			return exit.Usagef("%q is not a message id; the ids are in the first column of: cmq queue peek %s", output.OneLine(args[1], 40), args[0])
		}
		if err := r.readBody(a, f.Changed("body"), f.Changed("file")); err != nil {
			return err
		}
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error { return r.run(ctx, a, c.Queue(args[0]), args[1]) })
	}
	return cmd
}

// readBody sets the new body, if a flag gives one.
func (r *resender) readBody(a *app.App, hasBody, hasFile bool) error {
	switch {
	case hasBody && hasFile:
		return exit.Usagef("give the new body with either --body or --file")
	case hasFile:
		from := a.Stdin
		if r.file != "-" {
			file, err := os.Open(r.file)
			if err != nil {
				return err
			}
			defer file.Close()
			from = file
		}
		limit := api.DefaultLimits().MaxMsgSize.Max
		body, err := io.ReadAll(io.LimitReader(from, limit+1))
		if err != nil {
			return err
		}
		if int64(len(body)) > limit {
			return exit.Usagef("%s has more than %d bytes, the maximum size of a message", r.file, limit)
		}
		r.body = string(body)
	case !hasBody:
		return nil
	}
	if r.body == "" {
		return exit.Usagef("the new body is empty; to keep the body, omit --body and --file")
	}
	r.Body = &r.body
	return nil
}

func (r *resender) run(ctx context.Context, a *app.App, q *client.Queue, id string) error {
	if len(r.set)+len(r.remove) > 0 {
		if err := r.editHeaders(ctx, q, id); err != nil {
			return err
		}
	}
	sent, err := q.Resend(ctx, id, r.ResendOptions)
	if err != nil {
		return err
	}
	view := resentView{ID: sent.ID, Original: id, To: sent.To.Name(), Deleted: sent.Deleted}
	if err := a.Show(view, nil, [][]string{{"sent", cmp.Or(view.To, "-"), view.ID}}); err != nil || sent.Deleted || r.Keep {
		return err
	}
	return advice.Error{Err: fmt.Errorf("the copy was sent, but dead letter %s may still be in %s", id, q.Name()),
		Advice: fmt.Sprintf("do not resend it; delete it with: cmq queue delete-messages %s --id %s", q.Name(), id)}
}

// editHeaders reads the dead letter's headers, and applies the flags to them.
func (r *resender) editHeaders(ctx context.Context, q *client.Queue, id string) error {
	r.Headers = make(map[string]string)
	for look := (client.PeekOptions{ID: id, MaxBody: 1}); r.Position == ""; {
		page, err := q.Peek(ctx, look)
		if err != nil {
			return err
		}
		if len(page.Messages) > 0 {
			maps.Copy(r.Headers, page.Messages[0].Headers.All())
			r.Position = page.Messages[0].Position
		} else if page.Next == "" {
			return fmt.Errorf("queue %s has no message %s; see its dead letters with: cmq queue peek %[1]s", q.Name(), id)
		}
		look.Position = page.Next
	}
	remove := func(name string) {
		maps.DeleteFunc(r.Headers, func(other, _ string) bool { return strings.EqualFold(name, other) })
	}
	for _, name := range r.remove {
		remove(name)
	}
	for _, header := range r.set {
		name, text, ok := strings.Cut(header, "=")
		if !ok || name == "" {
			return exit.Usagef("--header %s must have the form NAME=TEXT", header)
		}
		remove(name)
		r.Headers[name] = text
	}
	return nil
}
