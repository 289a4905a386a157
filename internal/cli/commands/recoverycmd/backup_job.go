package recoverycmd

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/node/config"
)

// backupJob has the flags of cmq backup create that an unattended job uses.
type backupJob struct {
	scheduled  bool
	configFile string
}

func backupJobFlags(cmd *cobra.Command) *backupJob {
	j := new(backupJob)
	cmd.Flags().BoolVar(&j.scheduled, "scheduled", false,
		"tell the cluster to expect regular backups, so that the alarm backup-overdue fires even if no run succeeds")
	cmd.Flags().StringVar(&j.configFile, "config", "",
		"configuration file of a node on this machine, which gives the defaults for --admin, --secret-file and --server-ca")
	return j
}

// begin runs before the destination is opened, so that the cluster also learns of a job whose destination is wrong.
func (j *backupJob) begin(ctx context.Context, cmd *cobra.Command, o *app.Operator) error {
	if j.configFile != "" {
		if err := j.useLocalNode(cmd, o); err != nil {
			return err
		}
	}
	if j.scheduled { // the backup's own requests report a failure, and record repeats the flag
		_, _ = app.Post(ctx, o, adminapi.RecordBackup, &adminapi.BackupReport{Scheduled: true})
	}
	return nil
}

// useLocalNode takes what flags and variables do not give from the node's configuration.
func (j *backupJob) useLocalNode(cmd *cobra.Command, o *app.Operator) error {
	a := o.App
	if _, err := os.ReadFile(j.configFile); err != nil {
		return exit.Usagef("cannot read --config: %v", err)
	}
	c, err := config.Load(config.Sources{File: j.configFile, Environ: a.Environ})
	if err != nil { // the node may get other settings from variables, and a mistake in them must not stop the backups
		a.PrintProgress(fmt.Sprintf("warning: %v", err))
	}
	if o.ID+a.Env("CMQ_OPERATOR_ID") == "" {
		o.SecretFile = cmp.Or(o.SecretFile, c.Cluster.SecretFile)
	}
	if cmd.Flags().Changed("admin") || a.Env("CMQ_ADMIN") != "" {
		return nil
	}
	host, port, err := net.SplitHostPort(c.Admin.Addr)
	if err != nil {
		return exit.Usagef("admin.addr in %s is %q; give the admin address of a node with --admin", j.configFile, c.Admin.Addr)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	o.UseLocalNode(net.JoinHostPort(host, port), c.TLS.CertFile)
	return nil
}

// recordAttempts outlasts an election and the failure of two nodes.
const recordAttempts = 4

// record tells the cluster of a complete backup. A failure is only a warning, because the backup can be restored.
func (j *backupJob) record(ctx context.Context, s *backupSource, began time.Time) {
	report := adminapi.BackupReport{Run: uint64(rand.Uint32()) + 1, Scheduled: j.scheduled}
	var err error
	for range recordAttempts {
		report.ElapsedMillis = max(0, time.Since(began).Milliseconds())
		err = s.report(ctx, &report)
		if err == nil {
			return
		}
		interrupt.Sleep(ctx, time.Second)
	}
	s.notify(fmt.Sprintf("warning: the backup is complete, but the cluster may not have recorded its time: %v", err))
}

func (s *backupSource) report(ctx context.Context, report *adminapi.BackupReport) error {
	node, verified := s.inUse()
	if !verified {
		if _, err := s.describe(ctx, node); err != nil {
			return err
		}
	}
	if _, err := app.Post(ctx, node.Operator, adminapi.RecordBackup, report); err != nil {
		return s.failOver(ctx, node, err)
	}
	return nil
}
