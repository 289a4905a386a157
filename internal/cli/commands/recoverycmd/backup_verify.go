package recoverycmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/ops/backup"
)

// verification is one run of cmq backup verify.
type verification struct {
	app        *app.App
	rehearse   bool
	secretFile string
	options    backup.Rehearsal
}

func backupVerify(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "verify PLACE", Short: "read a whole backup, and check that it can be restored", Args: cmdline.ExactArgs("PLACE"),
		Long: "Checks every byte of a generation. With --rehearse, it also restores the generation into a temporary directory,\n" +
			"decrypts all stored secrets with --secret-file, and reads the messages of every queue and subscription. It starts no\n" +
			"node, so nothing is delivered to an endpoint or a site. The temporary files are encrypted, and are deleted at the end.",
	}
	v := &verification{app: a, options: backup.Rehearsal{Progress: a.PrintProgress}}
	f := cmd.Flags()
	f.BoolVar(&v.rehearse, "rehearse", false, "also restore into a temporary directory, and read every queue")
	f.StringVar(&v.secretFile, "secret-file", "", "with --rehearse: file with the cluster secret from the time of the backup")
	f.StringVar(&v.options.Temp, "temp-dir", "",
		"with --rehearse: directory with space for the restored data; default: the system's temporary directory")
	app.StorageKeyFlags(cmd)
	generationFlag(cmd, &v.options.Generation)
	backupLocationFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return v.run(cmd, args) }
	return cmd
}

// readKeys reads the keys of a rehearsal, so that a wrong path fails before the backup is read.
func (v *verification) readKeys(cmd *cobra.Command) (err error) {
	if !v.rehearse {
		for _, name := range []string{"secret-file", "temp-dir", "storage-key-file", "storage-key-command"} {
			if cmd.Flags().Changed(name) {
				return exit.Usagef("--%s is used only in a rehearsal; add --rehearse", name)
			}
		}
		return nil
	}
	if v.secretFile != "" {
		v.options.Secret, err = secret.Read(v.secretFile)
		if err != nil {
			return exit.UsageError{Text: err.Error()}
		}
	}
	v.options.StorageKeys, err = v.app.StorageKeys("")
	return err
}

func (v *verification) run(cmd *cobra.Command, args []string) error {
	ctx, stop := interrupt.Context(cmd.Context())
	defer stop()
	if err := v.readKeys(cmd); err != nil {
		return err
	}
	from, err := openBackupLocation(v.app, cmd, args[0])
	if err != nil {
		return err
	}
	result, err := backup.Verify(ctx, from, v.options.Generation)
	if err != nil {
		return err
	}
	failure := result.Err()
	if v.rehearse && failure == nil {
		v.options.Generation = result.Generation // a job may have added a newer one
		result.Rehearsal, failure = backup.Rehearse(ctx, from, v.options)
	}
	return errors.Join(v.app.Show(result, nil, verifiedRows(result)), failure)
}

func verifiedRows(v *backup.Verified) [][]string {
	rows := withKeyRow(v.Key, [][]string{
		{"cluster", v.Cluster}, {"generation", fmt.Sprint(v.Generation)}, timeRow(v.Manifest),
		{"replica sets", fmt.Sprint(len(v.Sets))}, {"feature level", fmt.Sprint(v.Level)}, {"size", output.Size(v.Size())},
		{"damaged objects", fmt.Sprint(len(v.Damage))},
	})
	r := v.Rehearsal
	if r == nil {
		return rows
	}
	rows = append(rows, [][]string{
		{"secrets decrypted", fmt.Sprint(r.Secrets)}, {"queues read", fmt.Sprint(len(r.Queues))},
		{"subscriptions read", fmt.Sprint(len(r.Subscriptions))}, {"messages read", fmt.Sprint(r.Messages)},
	}...)
	if len(v.Protections) > 0 {
		rows = append(rows, []string{"new nodes need", strings.Join(v.Protections, ", ")})
	}
	return rows
}
