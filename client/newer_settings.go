package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// newerSettings are the parameters of queues, topics and subscriptions that release 0.2.0 ignores without an error. The response
// confirms a filter policy instead; see ErrFilterPolicyIgnored.
var newerSettings = []string{
	"fifo", "dedupByContent", "dedupPerGroup", "dedupWindowSeconds", "maxDedupIds", "maxInFlightPerGroup", "maxGroups", "retryDelaySeconds",
	"maxRetryDelaySeconds", "delaySeconds", "shards",
}

// callWithSettings is call for an action that stores settings. If the request turns on one of newerSettings, a dry run comes first. The
// dry run succeeds only in a cluster whose nodes all know these settings.
func (c *Client) callWithSettings(ctx context.Context, action string, params []Param, safe retrySafety, out any) error {
	i := slices.IndexFunc(params, func(p Param) bool {
		isDefault := p.Value == "0" || p.Value == "false" || p == Param{"shards", "1"}
		return !isDefault && slices.Contains(newerSettings, p.Name)
	})
	if i >= 0 && !c.dryRun {
		switch err := c.call(ctx, "Check"+action, params, always, nil); {
		case Unsupported(err):
			return fmt.Errorf("nothing was changed, because the setting %s is not available: %w", params[i].Name, err)
		case err != nil && !errors.Is(err, ErrNoRights): // only the refusal of the action itself enters the audit log
			return err
		}
	}
	return c.call(ctx, action, params, safe, out)
}
