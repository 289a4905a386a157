package cli

import (
	"cmp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Commands and flags that were renamed keep their released names, because scripts use them. Help and completion do not show these
// names, and using one prints no warning. Package terms has the former values of flags.

// formerCommands has the released name of each renamed command.
var formerCommands = map[string]string{"queue show": "attributes", "site standalone": "go-on"}

// formerFlags maps the released names of a command's flags to the current names.
var formerFlags = map[string]map[string]string{
	"access explain":        {"from": "client-ip"},
	"audit export":          {"from": "since"},
	"audit list":            {"from": "since"},
	"bench":                 {"batch": "batch-size"},
	"cluster slow":          {"last": "limit"},
	"history account":       {"from": "since", "to": "until"},
	"history cluster":       {"from": "since", "to": "until"},
	"history node":          {"from": "since", "to": "until"},
	"history queue":         {"from": "since", "to": "until"},
	"history subscription":  {"from": "since", "to": "until"},
	"inspect entries":       {"count": "limit"},
	"node status":           {"copies": "replicas"},
	"queue delete-messages": {"detach": "no-wait"},
	"queue move-messages":   {"detach": "no-wait"},
	"queue peek":            {"max": "limit"},
	"queue redrive":         {"detach": "no-wait"},
	"receive":               {"max": "limit", "parallel": "concurrency"},
	"recover":               {"cluster-secret-file": "secret-file", "old-copies": "old-replicas"},
	"release":               {"after": "delay"},
	"sim":                   {"parallel": "concurrency"},
	"site reconcile":        {"bring": "restore"},
	"usage":                 {"from": "since", "to": "until"},
}

// supersededFlags has flags that another flag of the command replaces, but not as a mere new name.
var supersededFlags = map[string]string{"sim": "json", "server": "limits-tcp-strangers"}

// acceptFormerNames makes the commands below root accept their released names and flags.
func acceptFormerNames(root *cobra.Command) {
	for path, name := range formerCommands {
		cmd := mustFind(root, path)
		cmd.Aliases = append(cmd.Aliases, name)
	}
	for path, current := range formerFlags {
		mustFind(root, path).Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
			return pflag.NormalizedName(cmp.Or(current[name], name))
		})
	}
	for path, name := range supersededFlags {
		mustFind(root, path).Flags().Lookup(name).Hidden = true
	}
}
