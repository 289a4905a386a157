package messagecmd

import (
	"context"
	"fmt"
	"io"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/exit"
)

const (
	dueMessagesMayBeMissing = "delayed messages became due or got another delay during the listing, " +
		"so some may be missing"
	serverCannotCheck = "cmq: this server cannot tell whether delayed messages became due during the listing; " +
		"if they did, some may be missing. Upgrade the servers to 0.9 to detect that"
)

// reportOmissions returns an error if --all may have missed messages. A listing with a limit only gets a warning.
func (p *peekOptions) reportOmissions(w io.Writer, listing *client.Listing, found int) error {
	switch {
	case !listing.MayOmit() || (p.ID != "" && found > 0):
		return nil
	case !p.all:
		fmt.Fprintln(w, "cmq:", dueMessagesMayBeMissing)
		return nil
	}
	again := "run the command again"
	switch {
	case p.NewestFirst:
		again += " without --tail, because --tail misses such messages most often"
	case p.State == client.StateDelayed:
		again += " with --state all"
	}
	// With -o json, an ordinary error would add a line to the output, which people save and send again.
	fmt.Fprintf(w, "cmq: %s\n     no message was printed twice; %s\n", dueMessagesMayBeMissing, again)
	return exit.Silent(exit.Failure)
}

// mayHaveMovingMessages reports whether the queue has delayed messages that may get new positions during this listing.
func (p *peekOptions) mayHaveMovingMessages(ctx context.Context, q *client.Queue) bool {
	if p.State != client.StateReady && p.State != client.StateDelayed && p.State != client.StateAll {
		return false
	}
	at, err := q.Attributes(ctx)
	return err == nil && !at.FIFO && at.DelayMsgNum > 0
}
