package notice

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
)

// NewURL says what the user may not expect of a change that has a NewEndpoint. It must be called before the change is
// made. It returns nothing if there is no NewEndpoint, or if the subscription cannot be read.
func NewURL(ctx context.Context, t *client.Topic, name string, change *client.Subscription) (notices []string) {
	if change.NewEndpoint == "" {
		return nil
	}
	old, err := t.Subscription(ctx, name)
	if err != nil {
		return nil
	}
	arguments := t.Name() + " " + name
	add := func(format string, values ...any) {
		notices = append(notices, "subscription "+arguments+": "+fmt.Sprintf(format, values...))
	}
	if api.IsMasked(old.Endpoint) && !api.HasHiddenPath(old.Endpoint) && !api.HasCredentials(change.NewEndpoint) {
		add("the old URL has credentials, and the new URL has none; pushes no longer carry them")
	}
	keepsCA := old.Push.CA != nil && *old.Push.CA != "" && change.Push.CA == nil
	if keepsCA && !api.SameOrigin(old.Endpoint, change.NewEndpoint) {
		add("only its stored CA certificates are trusted, also for the new URL; to trust those of the system, "+
			"run: cmq subscription set %s --ca ''", arguments)
	}
	if old.FailedMessages > 0 {
		add("it keeps %d failed message(s); to deliver them to the new URL, run: cmq subscription redrive %s",
			old.FailedMessages, arguments)
	}
	return notices
}
