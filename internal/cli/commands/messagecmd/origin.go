package messagecmd

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/output"
)

// describeOrigin says from which queue and why a message was dead-lettered.
func describeOrigin(m *client.PeekedMessage) string {
	if m.Origin == nil {
		return "-"
	}
	name := cmp.Or(m.Origin.Source.Name(), unnamedSource(m.Origin.QueueID))
	how := deadLetterReasonText(m.Origin, output.MaxErrorChars)
	name = api.WithDestination(name, m.Origin.Source.Destination)
	if strings.HasPrefix(how, "after") {
		return name + " " + how
	}
	return name + ", " + how
}

// unnamedSource describes a source whose name the server does not return. The server does not reveal which of the two reasons applies.
func unnamedSource(id string) string { return id + " (deleted or hidden)" }

// deadLetterReasonText says why a message was dead-lettered, with up to errorChars of the consumer's error.
func deadLetterReasonText(o *client.Origin, errorChars int) string {
	if o == nil {
		return "-"
	}
	how := fmt.Sprintf("after receive %d", o.DequeueCount)
	switch {
	case o.Reason == client.ReasonAge || o.DequeueCount == 0 && o.Reason != client.ReasonConsumer:
		how = "expired"
	case o.Source.Topic != "" && o.Reason == client.ReasonConsumer:
		how = "refused by the destination"
	case o.Source.Topic != "":
		how = fmt.Sprintf("after delivery attempt %d", o.DequeueCount)
	case o.Reason == client.ReasonConsumer:
		how = "rejected by a consumer " + how
	}
	if o.Error != "" {
		how += ": " + output.OneLine(o.Error, errorChars)
	}
	return how
}
