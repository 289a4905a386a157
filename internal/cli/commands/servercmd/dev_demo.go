package servercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/opencmq/cmq/internal/cli/demo"
)

// demoStopTimeout limits how long the shutdown of the nodes waits for the demo's consumers to report their last results.
const demoStopTimeout = 2 * time.Second

// createDemo creates the queues and topics of --demo.
func createDemo(ctx context.Context, target devTarget) error {
	c, err := target.client()
	if err != nil {
		return err
	}
	defer c.Close()
	if err := demo.Create(ctx, c); err != nil {
		return fmt.Errorf("--demo: %w", err)
	}
	return nil
}

// runDemo runs the traffic of --demo, and returns after ctx has ended. If the traffic stops earlier, as when the user deletes one of its
// queues, runDemo prints the reason and the cluster keeps running.
func runDemo(ctx context.Context, stderr io.Writer, target devTarget) error {
	c, err := target.client()
	if err != nil {
		return err
	}
	defer c.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := demo.Run(ctx, c); err != nil && ctx.Err() == nil {
			fmt.Fprintf(stderr, "cmq: the demo has stopped: %v; that is expected after a reset, or if you deleted a queue of the demo; "+
				"the cluster keeps running, and the next cmq dev --demo starts the demo again\n", err)
		}
	}()
	<-ctx.Done()
	if errors.As(context.Cause(ctx), new(*nodeFailure)) {
		return nil // the process must exit at once
	}
	select {
	case <-done:
	case <-time.After(demoStopTimeout):
	}
	return nil
}

// demoText describes the demo, and says what to look at. consoleURL is empty if the console is off. program is the command that runs cmq.
func demoText(consoleURL, program string) string {
	text := "\nThe demo shop is sending about 2 orders a second:\n\n" + demo.Description +
		"\nThe dead letters make an alarm fire, so expect a warning in this terminal.\n\n"
	if consoleURL != "" {
		text += fmt.Sprintf("Open %s, sign in with the secret id and key above, and open the queue %s.\n"+
			"Its tab \"Dead letters\" shows why orders failed, and can redrive them. ", consoleURL, demo.Orders)
	}
	return text + fmt.Sprintf("In the other terminal, try:\n\n  %[1]s top\n  %[1]s queue groups %[2]s\n  %[1]s queue peek %[3]s\n",
		program, demo.Orders, demo.DeadLetters)
}
