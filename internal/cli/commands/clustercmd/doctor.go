package clustercmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/ops/doctor"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// doctorOptions holds the flags of cmq doctor.
type doctorOptions struct {
	app    *app.App
	admin  string
	config string
	all    bool

	operator *app.Operator
}

// noticesHelp is part of the help of cmq doctor and cmq cluster status.
const noticesHelp = "Notices report missing protections in a working cluster: an upgrade that is not finalized, " +
	"or a majority of a replica set in\n" +
	"one zone. With -o json, notices are in the field \"unprotected\"."

// Doctor builds cmq doctor.
func Doctor(a *app.App) *cobra.Command {
	d := &doctorOptions{app: a}
	cmd := &cobra.Command{
		Use: "doctor [DIR] | --admin URL", Short: "check a data directory or a running node, and say what to do", Args: cmdline.MaxArgs("DIR"),
		Long: "Runs checks without changing anything, and says for each finding what it means and what to do.\n\n" +
			"For the data directory of a stopped node, it reads all data once. It checks all checksums, the directory's identity and root\n" +
			"record, the sequence of log segments, the snapshots, references between files, that every message of the queues is present,\n" +
			"unknown files, and free space and inodes against their limits. DIR is the data_dir of a node or the --data-dir of cmq dev. Without\n" +
			"DIR, the command uses the data_dir from --config, or CMQ_DATA_DIR.\n\n" +
			"For a running node (--admin), it checks health, replica sets without a leader, replicas that are behind or being repaired, damaged\n" +
			"and lost messages, disk space, slow disks, clocks, file descriptors and versions. With --all, it checks every node of the cluster,\n" +
			"through that node. Without DIR, --config and CMQ_DATA_DIR, the default of --admin is CMQ_ADMIN.\n\n" +
			noticesHelp + "\n\n" +
			"Exit codes: 0 healthy, 1 a problem was found, 2 no problem was found but some checks could not run. Notices do not affect the exit code.",
	}
	f := cmd.Flags()
	f.StringVar(&d.admin, "admin", "", "admin address of a running node, for example http://127.0.0.1:7673")
	f.BoolVar(&d.all, "all", false, "with --admin: also check the other nodes of the cluster")
	f.StringVar(&d.config, "config", "", "the node's configuration file, from which data_dir, the storage keys and the free-space limits are read")
	d.operator = a.CredentialFlags(cmd)
	a.ServerCAFlag(cmd)
	app.StorageKeyFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		reports, err := d.check(cmd, args)
		if err != nil {
			return err
		}
		return d.show(reports)
	}
	return cmd
}

// adminAddress returns the address of the running node to check, or "". An empty DIR, flag or CMQ_DATA_DIR counts as
// given: a script whose variable is not set must not get the health of a node that it did not ask about.
func (d *doctorOptions) adminAddress(cmd *cobra.Command, args []string) string {
	setsDataDir := func(variable string) bool { return strings.HasPrefix(variable, "CMQ_DATA_DIR=") }
	switch {
	case cmd.Flags().Changed("admin"):
		return d.admin
	case len(args) > 0 || cmd.Flags().Changed("config"):
		return ""
	case d.admin != "" || slices.ContainsFunc(d.app.Environ, setsDataDir): // d.admin may come from cmq login
		return d.admin
	}
	return d.app.Env("CMQ_ADMIN")
}

func (d *doctorOptions) check(cmd *cobra.Command, args []string) ([]doctor.Report, error) {
	d.admin = d.adminAddress(cmd, args)
	if d.admin != "" {
		if len(args) > 0 || d.config != "" {
			return nil, exit.Usagef("--admin checks a running node, while DIR and --config check the data directory of a stopped node; give only one of them")
		}
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		d.operator.Admin = d.admin
		client, err := d.operator.Client()
		if err != nil {
			return nil, exit.UncheckedError{Err: err}
		}
		reports, err := doctor.Running(ctx, client, d.all, strings.Split(d.app.Env("CMQ_ENDPOINT"), ","), time.Now())
		if err != nil && ctx.Err() == nil {
			err = exit.UncheckedError{Err: err}
		}
		return reports, err
	}
	if d.all {
		return nil, exit.Usagef("--all needs --admin: the admin address of one running node")
	}
	dir := d.app.Env("CMQ_DATA_DIR")
	var marks datadir.Thresholds
	var refusals []doctor.Report
	if d.config != "" {
		c, err := config.Load(config.Sources{File: d.config, Environ: d.app.Environ})
		if err != nil {
			return nil, err
		}
		refusals = startRefusals(d.config, &c)
		dir = c.DataDir
		marks = datadir.Thresholds{Soft: uint64(c.Storage.SoftFreeBytes), Hard: uint64(c.Storage.HardFreeBytes)}
	}
	if len(args) > 0 {
		dir = args[0]
	}
	if dir == "" {
		return nil, exit.Usagef("nothing to check: give DIR or --config for the data directory of a stopped node, or --admin for a running node")
	}
	fsys, err := d.app.Unlock(d.config, dir)
	if err != nil {
		return nil, exit.UncheckedError{Err: err}
	}
	reports, err := doctor.Directory(fsys, dir, marks)
	if err != nil {
		err = exit.UncheckedError{Err: err}
	}
	return append(reports, refusals...), err
}

// startRefusals returns a report on a configuration with which the node would refuse to start, or none.
func startRefusals(file string, c *config.Config) []doctor.Report {
	r := doctor.Report{Subject: file, Checked: []string{"the conditions for a start"}}
	for _, p := range append(c.StartProblems(), c.DataProblems()...) {
		r.Findings = append(r.Findings, doctor.Finding{
			Level: doctor.Error, Subject: "configuration", What: strings.TrimSpace(p.Key + " " + p.Text),
			Means: "The node refuses to start.", Do: "Correct it, and run: cmq server --check-config --config " + file,
		})
	}
	if len(r.Findings) == 0 {
		return nil
	}
	return []doctor.Report{r}
}

// show prints the reports. If the exit code is not 0, it returns the code as a exit.Silent.
func (d *doctorOptions) show(reports []doctor.Report) error {
	code := exit.OK
	for i := range reports {
		switch r := &reports[i]; {
		case len(r.Findings) > 0:
			code = exit.Failure
		case len(r.Unchecked) > 0 && code == exit.OK:
			code = exit.Usage
		}
	}
	if d.app.Output == "json" {
		if err := d.app.Show(reports, nil, nil); err != nil {
			return err
		}
	} else if err := d.print(reports); err != nil {
		return err
	}
	if code != exit.OK {
		return exit.Silent(code)
	}
	return nil
}

func (d *doctorOptions) print(reports []doctor.Report) error {
	var b strings.Builder
	for i := range reports {
		r := &reports[i]
		state := "healthy"
		switch {
		case len(r.Findings) == 1:
			state = "1 finding"
		case len(r.Findings) > 0:
			state = fmt.Sprintf("%d findings", len(r.Findings))
		case len(r.Unchecked) > 0:
			state = "could not be checked"
		}
		fmt.Fprintf(&b, "%s: %s\n", r.Subject, state)
		all := slices.Concat(r.Findings, r.Unprotected)
		for _, f := range all {
			fmt.Fprintf(&b, "\n  %s: %s\n    %s\n    means:  %s\n    do:     %s\n", f.Level, f.Subject, f.What, f.Means, f.Do)
		}
		if len(all) > 0 {
			b.WriteString("\n")
		}
		for _, c := range r.Checked {
			fmt.Fprintf(&b, "  checked: %s\n", c)
		}
		for _, u := range r.Unchecked {
			fmt.Fprintf(&b, "  not checked: %s\n", u)
		}
	}
	_, err := fmt.Fprint(d.app.Stdout, b.String())
	return err
}
