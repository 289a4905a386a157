package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/access/adminapi"
	"github.com/opencmq/cmq/internal/backup"
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/vfs"
)

func (a *app) backupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "backup", Short: "copy a running cluster, and make a new one of the copy",
		Long: "A backup has everything that was confirmed before it was begun: messages, queues, topics, subscriptions and keys. It is made while\n" +
			"everybody works, and needs no room on the nodes. PLACE is a directory, or s3://BUCKET/PREFIX.\n\n" +
			"For a bucket the access key comes from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, if it has one, AWS_SESSION_TOKEN, and from nowhere\n" +
			"else. The region is AWS_REGION. AWS_ENDPOINT_URL, or --s3-endpoint, names another service than Amazon's.",
	}
	cmd.AddCommand(a.backupCreate(), a.backupVerify(), a.backupRestore(), a.backupMessages())
	return parent(cmd)
}

func (a *app) backupCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create PLACE", Short: "copy a running cluster, or what is new since the last time", Args: exactly("PLACE"),
		Long: "Copies all sets through the admin address of one node, which takes an operator: see cmq key. Messages that are in PLACE already\n" +
			"are not copied again. If the command is interrupted, the last whole backup stays what it was, and the next run goes on.",
	}
	o := a.operatorFlags(cmd)
	var rate int
	sizeVar(cmd.Flags(), &rate, "rate", 0, "bytes a second that are read from the cluster at most, as in 20M; 0: as many as it gives")
	placeFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := interrupted(cmd.Context())
		defer stop()
		to, err := a.place(cmd, args[0])
		if err != nil {
			return err
		}
		o.client = &http.Client{Transport: &http.Transport{}} // without a proxy
		defer o.client.CloseIdleConnections()
		done, err := backup.Create(ctx, copied{o}, to, backup.Options{Say: a.progress, Rate: int64(rate)})
		if err != nil {
			return err
		}
		return a.show(done, nil, [][]string{
			{"cluster", done.Cluster}, {"confirmed before", done.Began.Local().Format(time.DateTime)}, {"sets", fmt.Sprint(len(done.Sets))},
			{"size", sizeText(done.Size())}, {"copied", sizeText(done.Copied)},
		})
	}
	return cmd
}

func (a *app) backupVerify() *cobra.Command {
	cmd := &cobra.Command{Use: "verify PLACE", Short: "read every byte of a backup, and say whether it can be restored", Args: exactly("PLACE")}
	placeFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := interrupted(cmd.Context())
		defer stop()
		from, err := a.place(cmd, args[0])
		if err != nil {
			return err
		}
		v, err := backup.Verify(ctx, from)
		if err != nil {
			return err
		}
		err = a.show(v, nil, [][]string{
			{"cluster", v.Cluster}, {"confirmed before", v.Began.Local().Format(time.DateTime)}, {"sets", fmt.Sprint(len(v.Sets))},
			{"level", fmt.Sprint(v.Level)}, {"size", sizeText(v.Size())}, {"damaged", fmt.Sprint(len(v.Damage))},
		})
		return errors.Join(err, v.Err())
	}
	return cmd
}

func (a *app) backupRestore() *cobra.Command {
	cmd := &cobra.Command{
		Use: "restore PLACE DIR", Short: "make the data directory of a node that has everything of a backup", Args: exactly("PLACE", "DIR"),
		Long: "DIR becomes the data_dir of the first node of a new cluster, and must be empty. Start that node with a configuration that has its\n" +
			"number and the cluster's name. All others come with empty directories: they are given copies, however many there are.\n\n" +
			"Messages of topics that were not delivered yet are delivered by the new cluster, too. Where that must not be, give it no network.",
	}
	to := backup.Target{FS: vfs.OS(), Say: a.progress}
	f := cmd.Flags()
	node := f.Uint64("node", 1, "number of the node (node.id)")
	f.StringVar(&to.Cluster, "cluster", "", "name of the new cluster (cluster.name); else that of the old one")
	placeFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := interrupted(cmd.Context())
		defer stop()
		if to.Dir, to.Node = args[1], cmq.NodeID(*node); *node == 0 {
			return usagef("--node: nodes are numbered from 1")
		}
		from, err := a.place(cmd, args[0])
		if err != nil {
			return err
		}
		done, err := backup.Restore(ctx, from, to)
		if err != nil {
			return err
		}
		if done.Missing > 0 {
			fmt.Fprintf(a.stderr, "cmq: %d messages were lost before the backup was made: no node could read them\n", done.Missing)
		}
		return a.show(done, nil, [][]string{{"cluster", done.Cluster}, {"id", done.ID.String()}, {"node", fmt.Sprint(done.Node)}, {"data_dir", to.Dir}})
	}
	return cmd
}

func (a *app) backupMessages() *cobra.Command {
	cmd := &cobra.Command{
		Use: "messages PLACE QUEUE", Short: "print the messages that a queue has in a backup, for cmq send", Args: exactly("PLACE", "QUEUE"),
		Long: "Prints the messages of one queue as JSON, one a line, in their order: also those that were locked, delayed, or on their way to a\n" +
			"dead-letter queue. They get into a running cluster with cmq send, each once:\n\n" +
			"  cmq backup messages PLACE orders > orders.jsonl\n" +
			"  cmq send orders --jsonl --file orders.jsonl --resume",
	}
	q := backup.Queue{}
	f := cmd.Flags()
	f.StringVar(&q.Owner, "account", "", "account whose queue it is, if several have one of that name")
	f.StringVar(&q.Temp, "temp-dir", "", "directory with room for a part of the backup, which is unpacked there; else the system's")
	placeFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := interrupted(cmd.Context())
		defer stop()
		from, err := a.place(cmd, args[0])
		if err != nil {
			return err
		}
		q.Name = args[1]
		now := time.Now()
		return backup.Messages(ctx, from, q, func(m *cmq.Message, state cmq.State) error {
			v := keptView{ID: m.ID.String(), Body: string(m.Body), Enqueued: m.Enqueued.UTC(), Headers: m.Headers}
			if !utf8.Valid(m.Body) {
				v.Exact = m.Body
			}
			if state == cmq.StateDelayed {
				v.Delay = max(0, int64(math.Ceil(m.NextVisible.Sub(now).Seconds())))
			}
			return a.jsonLine(v)
		})
	}
	return cmd
}

// keptView is the JSON form of a message in a backup: cmq send reads it.
type keptView struct {
	ID       string          `json:"msgId"`
	Body     string          `json:"msgBody"`
	Exact    []byte          `json:"msgBodyBase64,omitempty"` // if the body is not UTF-8
	Enqueued time.Time       `json:"enqueued"`
	Delay    int64           `json:"delaySeconds,omitempty"` // what is left of it now
	Headers  json.RawMessage `json:"msgHeaders,omitempty"`
}

// progress tells people who wait how far it is.
func (a *app) progress(text string) { fmt.Fprintln(a.stderr, "cmq: "+text) }

// placeFlags adds what says where a place is.
func placeFlags(cmd *cobra.Command) {
	cmd.Flags().String("s3-endpoint", "", "address of an S3 service, as in https://s3.example.com, or https://{bucket}.s3.example.com if the bucket is to be in the name (or AWS_ENDPOINT_URL)")
}

// place is where a backup lies.
func (a *app) place(cmd *cobra.Command, text string) (backup.Place, error) {
	endpoint, err := cmd.Flags().GetString("s3-endpoint")
	if err != nil {
		return nil, err
	}
	rest, bucket := strings.CutPrefix(text, "s3://")
	if !bucket && strings.Contains(text, "://") {
		return nil, usagef("%q is no place for a backup: give a directory, or s3://BUCKET/PREFIX", text)
	}
	if !bucket {
		return backup.Dir(text), nil
	}
	s := &backup.S3{
		Endpoint: cmp.Or(endpoint, a.env("AWS_ENDPOINT_URL")), Region: a.env("AWS_REGION"),
		ID: a.env("AWS_ACCESS_KEY_ID"), Key: a.env("AWS_SECRET_ACCESS_KEY"), Token: a.env("AWS_SESSION_TOKEN"),
	}
	s.Bucket, s.Prefix, _ = strings.Cut(rest, "/")
	s.Prefix = strings.Trim(s.Prefix, "/")
	switch {
	case s.Bucket == "" || strings.Trim(s.Bucket, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_") != "":
		return nil, usagef("%q names no bucket: it is written as s3://BUCKET/PREFIX", text)
	case s.ID == "" || s.Key == "":
		return nil, usagef("for %s set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; an access key is looked for nowhere else", text)
	}
	return s, nil
}

// copied is a running cluster as a backup sees it.
type copied struct{ *operator }

// Cluster implements backup.Source.
func (c copied) Cluster(ctx context.Context) (*backup.Cluster, error) {
	status, answer, err := c.call(ctx, http.MethodGet, adminapi.BackupPath, nil)
	if err != nil {
		return nil, err
	}
	if status != http.StatusOK {
		return nil, c.refusal(status, answer)
	}
	cluster := new(backup.Cluster)
	if err := json.Unmarshal(answer, cluster); err != nil || len(cluster.Sets) == 0 {
		return nil, c.noAdmin()
	}
	return cluster, nil
}

// Ask implements backup.Source.
func (c copied) Ask(ctx context.Context, id cmq.SetID, q *cmq.AskReplica) ([]byte, error) {
	status, answer, err := c.call(ctx, http.MethodPost, fmt.Sprintf("%s?set=%d&who=%d&apart=%v", adminapi.BackupPath, id, q.Who, q.Apart), q.Question)
	switch {
	case errors.As(err, new(unreachableError)), errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("%w: %w", backup.ErrBusy, err)
	case err != nil:
		return nil, err
	case status == http.StatusServiceUnavailable:
		return nil, fmt.Errorf("%w: %w", backup.ErrBusy, c.refusal(status, answer))
	case status == http.StatusGone:
		return nil, fmt.Errorf("set %d: %w", id, backup.ErrNotKept)
	case status != http.StatusOK:
		return nil, c.refusal(status, answer)
	}
	return answer, nil
}
