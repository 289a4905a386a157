package messagecmd

import (
	"context"
	"sync"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/output"
)

// saltsTimeout limits the wait for the id salts. Without them a command shows numbers, which all commands accept too.
const saltsTimeout = 2 * time.Second

// idFormat turns the number of a message into the id to show.
type idFormat func(number string) string

// shownIDs returns the format of a command's ids. A terminal gets the UUID that AWS clients see. Pipes, files and JSON get
// the number, because scripts read it.
func shownIDs(ctx context.Context, a *app.App, c *client.Client, uuid func(api.MsgID, api.IDSalt) string) idFormat {
	fetch := sync.OnceValue(func() api.IDSalts {
		ctx, cancel := context.WithTimeout(ctx, saltsTimeout)
		defer cancel()
		var out struct {
			Salts api.IDSalts `json:"idSalts"` // nil from another service
		}
		if c.Call(ctx, "ListEndpoint", []client.Param{{Name: "idSalts", Value: "true"}}, &out) != nil {
			return nil
		}
		return out.Salts
	})
	return func(number string) string {
		id, ok := api.ParseMsgID(number)
		if !ok || a.Output == "json" || !output.IsTerminal(a.Stdout) || fetch() == nil {
			return number
		}
		return uuid(id, fetch().Of(id))
	}
}

// of returns the id of a message in a table.
func (format idFormat) of(m *client.Message) string {
	if m.UUID != "" {
		return m.UUID
	}
	return format(m.ID)
}
