package messagecmd

import (
	"fmt"
	"io"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/exit"
)

const dueMessagesMayBeMissing = "delayed messages became due or got another delay during the listing, " +
	"so some may be missing"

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
