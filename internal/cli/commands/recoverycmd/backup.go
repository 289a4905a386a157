package recoverycmd

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/ops/backup"
)

// Backup builds cmq backup.
func Backup(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "backup", Short: "back up a running cluster, and restore a backup as a new cluster",
		Long: "A backup contains everything that the cluster acknowledged before the backup began: messages, queues, topics, subscriptions and\n" +
			"access keys. Clients keep working during a backup, and the nodes need no extra disk space.\n\n" +
			"PLACE is the backup location: a directory, or s3://BUCKET/PREFIX. Each backup run adds one generation to that location.\n\n" +
			"For S3, the credentials and the region are found as by AWS's tools: in variables such as AWS_ACCESS_KEY_ID and AWS_REGION, in\n" +
			"the profile AWS_PROFILE, or from the role of the pod, container or instance. To use an S3-compatible service other than\n" +
			"Amazon's, set --s3-endpoint, AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or the profile's endpoint_url;\n" +
			"they take precedence in that order.\n\n" +
			"With --key-file or --key-command the backup is encrypted. Each line is a key: the first one encrypts, and any one may decrypt.",
	}
	cmd.AddCommand(backupCreate(a), backupList(a), backupVerify(a), backupRestore(a), backupMessages(a))
	return cmdline.Group(cmd)
}

func backupCreate(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "create PLACE", Short: "back up a running cluster; later runs copy only new data", Args: cmdline.ExactArgs("PLACE"),
		Long: "Adds a generation to PLACE, and then deletes the oldest generations beyond --keep. Messages that are already in PLACE are verified, and\n" +
			"copied again only if they are damaged. If the command is interrupted, all generations stay intact and the next run continues.\n" +
			"While one run writes to PLACE, another one is refused.\n\n" +
			"The data is read through the admin address of one node, and you need operator permissions: see cmq key. If that node fails,\n" +
			"the command continues through the other nodes. If --admin begins with https://, it uses only nodes that have TLS.",
	}
	o := a.OperatorFlags(cmd)
	job := backupJobFlags(cmd)
	var rate int
	flagvalue.SizeVar(cmd.Flags(), &rate, "rate", 0, "maximum bytes per second to read from the cluster, such as 20M; 0: no limit")
	keep := cmd.Flags().Int("keep", 0,
		fmt.Sprintf("number of backup generations to keep, including the new one; default: the value of the previous run in PLACE, or %d for the first run", backup.DefaultKeep))
	backupLocationFlags(cmd)
	plaintext := cmd.Flags().Bool("plaintext", false, "allow an unencrypted backup of a cluster that encrypts its files")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		if cmd.Flags().Changed("keep") && *keep < 1 {
			return exit.Usagef("--keep is %d; it must be at least 1, because it includes the new generation", *keep)
		}
		if err := job.begin(ctx, cmd, o); err != nil {
			return err
		}
		to, err := openBackupLocation(a, cmd, args[0])
		if err != nil {
			return err
		}
		if *plaintext && backup.KeyOf(to) != "" {
			return exit.Usagef("--plaintext and a key contradict each other; give only one of them")
		}
		closeConnections := o.KeepConnections()
		defer closeConnections()
		from, err := openBackupSource(ctx, o, a.PrintProgress)
		if err != nil {
			return err
		}
		done, err := backup.Create(ctx, from, to, backup.Options{
			Progress: a.PrintProgress, Rate: int64(rate), Keep: *keep, Plaintext: *plaintext, Partial: true,
		})
		if err != nil {
			return err
		}
		if done.Incomplete() == nil {
			job.record(ctx, from, done.Began)
		}
		if done.Key == "" && !*plaintext {
			from.warnAboutSilentNodes(ctx)
		}
		err = a.Show(done, nil, withKeyRow(done.Key, [][]string{
			{"cluster", done.Cluster}, {"generation", fmt.Sprint(done.Generation)}, timeRow(done.Manifest),
			{"replica sets", fmt.Sprint(len(done.Sets))}, {"generations to keep", fmt.Sprint(done.Keep)}, {"size", output.Size(done.Size())},
			{"copied in this run", output.Size(done.Copied)},
		}))
		return errors.Join(err, done.Incomplete())
	}
	return cmd
}

// timeRow says up to when a generation has the data.
func timeRow(m *backup.Manifest) []string {
	label := "complete up to"
	if len(m.MissingSets) > 0 {
		label = "partial, up to"
	}
	return []string{label, m.Began.Local().Format(time.DateTime)}
}

// withKeyRow adds the fingerprint of the key to the description of a generation, if it is encrypted.
func withKeyRow(key string, rows [][]string) [][]string {
	if key == "" {
		return rows
	}
	return append(rows, []string{"encrypted with key", key})
}

// generationView is the JSON form of a row of cmq backup list.
type generationView struct {
	Generation int              `json:"generation"`
	Cluster    string           `json:"cluster"`
	Began      time.Time        `json:"began"`
	Ended      time.Time        `json:"ended"`
	Level      api.ClusterLevel `json:"level"`
	Size       int64            `json:"size"`          // bytes, including those shared with other generations
	Key        string           `json:"key,omitempty"` // the fingerprint; empty if the generation is not encrypted
}

func backupList(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list PLACE", Short: "list the generations of a backup (one for each backup run), oldest first", Args: cmdline.ExactArgs("PLACE"),
		Long: "Lists the complete generations in PLACE. It reads only their manifests; cmq backup verify checks the data. Generations share\n" +
			"messages, so together they need less space than the sum of their sizes.",
	}
	backupLocationFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		from, err := openBackupLocation(a, cmd, args[0])
		if err != nil {
			return err
		}
		generations, damage, err := backup.List(ctx, from)
		if err != nil {
			return err
		}
		for _, m := range generations {
			if len(m.MissingSets) > 0 {
				a.PrintProgress(m.Incomplete().Error())
			} else if m.Missing > 0 {
				a.PrintProgress(fmt.Sprintf("generation %d lacks %d messages", m.Generation, m.Missing))
			}
		}
		// Scripts take the last row for the last complete backup.
		generations = slices.DeleteFunc(generations, func(m *backup.Manifest) bool { return len(m.MissingSets) > 0 })
		views := output.Map(generations, func(m *backup.Manifest) generationView {
			return generationView{Generation: m.Generation, Cluster: m.Cluster, Began: m.Began, Ended: m.Ended, Level: m.Level, Size: m.Size(), Key: m.Key}
		})
		header := []string{"GENERATION", "COMPLETE UP TO", "CLUSTER", "FEATURE LEVEL", "SIZE"}
		if backup.KeyOf(from) != "" {
			header = append(header, "KEY")
		}
		err = a.Show(views, header, output.Map(views, func(v generationView) []string {
			return []string{fmt.Sprint(v.Generation), v.Began.Local().Format(time.DateTime), v.Cluster, fmt.Sprint(v.Level), output.Size(v.Size), v.Key}[:len(header)]
		}))
		return errors.Join(append(damage, err)...)
	}
	return cmd
}

// generationFlag adds the flag that selects a generation of a backup.
func generationFlag(cmd *cobra.Command, to *int) {
	cmd.Flags().IntVar(to, "generation", backup.Newest,
		"number of the backup generation to use, from cmq backup list; default: the newest with all sets")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("generation") && *to < 1 {
			return exit.Usagef("--generation is %d, but generations are numbered from 1; cmq backup list shows them", *to)
		}
		return nil
	}
}

func backupRestore(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "restore PLACE DIR", Short: "restore a backup into the data directory of a new cluster's first node", Args: cmdline.ExactArgs("PLACE", "DIR"),
		Long: "DIR must be empty, and becomes the data_dir of the first node of a new cluster. Start that node with the node id and cluster name\n" +
			"that the command prints. Start any number of other nodes with empty data directories: they copy the data from the first node.\n\n" +
			"Configuration files are not in a backup. The command lists the security settings of the old cluster: give them to all new nodes.\n" +
			"If the old cluster secret is lost, give them a new one, and run cmq cluster reseal --lost.\n\n" +
			"The new cluster also delivers the topic messages that were undelivered at the time of the backup. To prevent that, block its network access.",
	}
	to := backup.Target{FS: vfs.OS(), Progress: a.PrintProgress}
	f := cmd.Flags()
	node := f.Uint64("node", 1, "id of the restored node (node.id)")
	f.StringVar(&to.Cluster, "cluster", "", "name of the new cluster (cluster.name); default: the name of the old cluster")
	app.StorageKeyFlags(cmd)
	f.BoolVar(&to.Plaintext, "plaintext", false, "allow the restore of an encrypted backup into a data directory that is not encrypted")
	generationFlag(cmd, &to.Generation)
	backupLocationFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		to.Dir, to.Node = args[1], api.NodeID(*node)
		if *node == 0 {
			return exit.Usagef("--node is 0, but node ids begin at 1")
		}
		from, err := openBackupLocation(a, cmd, args[0])
		if err != nil {
			return err
		}
		to.StorageKeys, err = a.StorageKeys("", to.Dir)
		if err != nil {
			return err
		}
		done, err := backup.Restore(ctx, from, to)
		if err != nil {
			return err
		}
		if len(done.Protections) > 0 {
			a.PrintProgress("the old cluster had these security settings; give them to every new node: " + strings.Join(done.Protections, ", "))
		}
		for _, key := range done.SecretKeys {
			a.PrintProgress("the access keys need the old cluster secret. If it is lost, start the node with " +
				"a new one, and run: cmq cluster reseal --lost " + key)
		}
		a.PrintProgress("these keys and rules work again; repeat the revocations and blocks that followed the backup:")
		for _, credential := range done.Credentials {
			a.PrintProgress(credential.String())
		}
		err = a.Show(done, nil, [][]string{
			{"cluster", done.Cluster}, {"generation", fmt.Sprint(done.Generation)}, {"id", done.ID.String()}, {"node", fmt.Sprint(done.Node)}, {"data_dir", to.Dir},
		})
		return errors.Join(err, done.Incomplete())
	}
	return cmd
}

func backupMessages(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "messages PLACE QUEUE", Short: "print the messages of one queue from a backup, in a format that cmq send accepts", Args: cmdline.ExactArgs("PLACE", "QUEUE"),
		Long: "Prints the messages of one queue in order, as one JSON object per line. This includes messages that were in flight, delayed, or being\n" +
			"moved to a dead-letter queue. To send each message once to a running cluster:\n\n" +
			"  cmq backup messages PLACE orders > orders.jsonl\n" +
			"  cmq send orders --jsonl --file orders.jsonl --resume",
	}
	q := backup.Queue{}
	f := cmd.Flags()
	f.StringVar(&q.Owner, "account", "", "account that owns the queue; needed if several accounts have a queue with this name")
	f.StringVar(&q.Temp, "temp-dir", "", "directory for temporary files while the backup is read; default: the system's temporary directory")
	generationFlag(cmd, &q.Generation)
	backupLocationFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := interrupt.Context(cmd.Context())
		defer stop()
		from, err := openBackupLocation(a, cmd, args[0])
		if err != nil {
			return err
		}
		q.Name = args[1]
		now := time.Now()
		return backup.Messages(ctx, from, q, func(m *api.Message, state api.State, salt api.IDSalt) error {
			v := backupMessageView{MessageRecord: m.Record(salt), Enqueued: m.Enqueued.UTC()}
			if state == api.StateDelayed {
				v.Delay = max(0, int64(math.Ceil(m.NextVisible.Sub(now).Seconds())))
			}
			return output.JSONLine(a.Stdout, v)
		})
	}
	return cmd
}

// backupMessageView is the JSON form of a message in a backup. cmq send --jsonl accepts it as input.
type backupMessageView struct {
	api.MessageRecord
	Enqueued time.Time `json:"enqueued"`
	Delay    int64     `json:"delaySeconds,omitempty"` // the delay that remains now
}
