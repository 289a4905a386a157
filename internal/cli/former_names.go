package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// acceptFormerNames lets cmq node status take --copies for --replicas, because the upgrade runbook of release 0.9.0
// uses that name. Help and completion do not show it. Delete this file when api.FloorLevel rises.
func acceptFormerNames(root *cobra.Command) {
	mustFind(root, "node status").Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "copies" {
			return "replicas"
		}
		return pflag.NormalizedName(name)
	})
}
