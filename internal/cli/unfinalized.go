package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
)

// incompleteOutput lists the operator commands that succeed below a feature level, but then show or do less than usual. The node
// refuses other commands that need a higher level, and names the missing step itself. The keys are paths, such as
// "cmq node list". Only levels above api.FloorLevel belong here.
var incompleteOutput = map[string]struct {
	level   api.ClusterLevel
	missing string
}{}

// noteIncompleteOutput runs after a command has succeeded, and prints a note if the command is limited by an unfinalized upgrade. If
// the node does not report its feature level, there is no note.
func noteIncompleteOutput(a *app.App, cmd *cobra.Command) {
	feature, listed := incompleteOutput[cmd.CommandPath()]
	if !listed || a.ActsAsAccount {
		return
	}
	if u := pendingUpgrade(cmd.Context(), a.OperatorOf(cmd)); u != nil && u.Level < feature.level {
		a.NoteUnfinalized(feature.missing)
	}
}

func pendingUpgrade(ctx context.Context, o *app.Operator) *adminapi.Upgrade {
	state, err := app.Get(ctx, o, adminapi.GetState, nil)
	if err != nil {
		return nil
	}
	return state.Upgrade
}
