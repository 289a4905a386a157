package accountcmd

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

// Audit builds cmq audit.
func Audit(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "audit", Short: "show, export and verify the audit log",
		Long: "The audit log records every change of queues, topics, subscriptions, keys, users, policies and nodes, and the caller that\n" +
			"requested it. A change and its record are stored together, so neither exists without the other. Each record contains the SHA-256\n" +
			"hash of the previous record, so an export reveals missing or modified records. Records never contain message bodies or secrets.\n\n" +
			"Sends, receives and deletes of messages are recorded only for accounts that have this enabled: see cmq audit messages.\n\n" +
			"An account's administrator can list and export the records of that account.",
	}
	cmd.AddCommand(auditList(a), auditMessages(a), auditExport(a), auditVerify(a))
	return cmdline.Group(cmd)
}

func auditMessages(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "messages on|off", Short: "turn the auditing of an account's sends, receives and deletes on or off", Args: cmdline.ExactArgs("on|off"),
		Long: "Turns the auditing of message requests on or off for an account, within a second. It is off by default. A record has the caller,\n" +
			"its address and access key, and the number of identical requests in ten seconds. A node buffers at most 2,000 different records,\n" +
			"and reports how many it had to leave out.",
		Example: "  cmq audit messages on --account shop\n  cmq audit list --only messages --since 1h",
	}
	o := a.OperatorFlags(cmd)
	account := cmdline.AccountFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if args[0] != "on" && args[0] != "off" {
			return exit.Usagef("%q: write on or off", args[0])
		}
		x, err := app.Change(cmd, o, adminapi.ChangeAccount, &adminapi.AccountChange{Do: "audit", Account: *account, Audits: args[0] == "on"})
		if err != nil {
			return err
		}
		return a.Show(viewOfAccount(x), nil, [][]string{{"audit of messages", args[0], x.Number, x.Name}})
	}
	return cmd
}

func auditExport(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "export", Short: "print the audit records as JSON lines, for cmq audit verify", Args: cmdline.ExactArgs(),
		Long: "Prints the audit records exactly as they were written, one per line. An attacker who controls the whole cluster can rewrite all\n" +
			"records, so keep exports, or at least the last line of each day, outside the cluster.\n\n" +
			"An account's administrator gets only the records of that account, so cmq audit verify cannot check that export.",
	}
	o, from := auditFlags(a, cmd, "")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		query, err := auditQuery(o, *from)
		if err != nil {
			return err
		}
		lines, err := auditLines(o, cmd, query)
		if a.ActsAsAccount && adminapi.CodeOf(err) == adminapi.CodeForbidden {
			var records []adminapi.AuditRecord
			records, err = auditRecords(o, cmd, query, 0)
			for i := range records {
				lines = append(append(lines, api.Payload(&records[i])...), '\n')
			}
		}
		if err == nil {
			_, err = a.Stdout.Write(lines)
		}
		return err
	}
	return cmd
}

func auditFlags(a *app.App, cmd *cobra.Command, since string) (*app.Operator, *string) {
	return a.AccountAdminFlags(cmd), cmd.Flags().String("since", since, "only records written at this `TIME` or later: a timestamp, or a duration ago such as 2h")
}

// auditQuery returns the query for the value of --since.
func auditQuery(o *app.Operator, from string) (url.Values, error) {
	if from == "" {
		return url.Values{}, nil
	}
	at, err := flagvalue.ParseTime("since", from, o.Now())
	return url.Values{"from": {at.UTC().Format(time.RFC3339)}}, err
}

// auditLines returns the records as they were written.
func auditLines(o *app.Operator, cmd *cobra.Command, query url.Values) ([]byte, error) {
	ctx, stop := interrupt.Context(cmd.Context())
	defer stop()
	var lines bytes.Buffer
	err := o.Call(func(c *adminapi.Client) error { return adminapi.GetAuditLog.Stream(ctx, c, query, &lines) })
	return lines.Bytes(), err
}

func auditVerify(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "verify FILE", Short: "check that no record of an export is missing or was changed", Args: cmdline.ExactArgs("FILE"),
		Long: "Checks the sequence numbers and the hash chain of an export. It cannot detect changes before the first line of the file; for\n" +
			"those, compare the file with the last line of an earlier export.",
	}
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		f, err := os.Open(args[0])
		if err != nil {
			return exit.UsageError{Text: err.Error()}
		}
		defer f.Close()
		v := auditVerification{}
		if err := v.read(f); err != nil {
			return fmt.Errorf("%s: %w", args[0], err)
		}
		return a.Show(v, nil, [][]string{{"records", fmt.Sprint(v.Records)}, {"first record", fmt.Sprint(v.First)}, {"last record", fmt.Sprint(v.Last)},
			{"SHA-256 of the last record", v.Hash}})
	}
	return cmd
}

// auditVerification describes the part of an audit export whose hash chain has been verified.
type auditVerification struct {
	Records int    `json:"records"`
	First   uint64 `json:"first"` // the number of the first record
	Last    uint64 `json:"last"`
	Hash    string `json:"hash"` // the SHA-256 of the last record
}

// read verifies the records line by line. The error names the first record that does not follow from its predecessor.
func (v *auditVerification) read(from io.Reader) error {
	lines := bufio.NewReader(from)
	for {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) && line == "" {
			break
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		line = strings.TrimRight(line, "\r\n")
		var r api.Audited
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			return fmt.Errorf("line %d is not an audit record: %w", v.Records+1, err)
		}
		switch {
		case v.Records == 0:
			v.First = r.Number
		case r.Number > v.Last+api.IndexIncrement: // cmq recover has skipped numbers
			if r.Previous != v.Hash {
				return fmt.Errorf("line %d: the hash chain breaks after record %d, where the numbers jump as after cmq recover; "+
					"if the cluster was recovered then, verify the lines from here on as a separate file", v.Records+1, v.Last)
			}
		case r.Number == v.Last+2:
			return fmt.Errorf("line %d: record %d is missing", v.Records+1, v.Last+1)
		case r.Number > v.Last+1:
			return fmt.Errorf("line %d: records %d to %d are missing", v.Records+1, v.Last+1, r.Number-1)
		case r.Number != v.Last+1:
			return fmt.Errorf("line %d: record %d is out of order: it follows record %d", v.Records+1, r.Number, v.Last)
		case r.Previous != v.Hash:
			return fmt.Errorf("line %d: record %d was changed, or record %d was: the hash stored in the later record does not match the "+
				"earlier record", v.Records, v.Last, r.Number)
		}
		sum := sha256.Sum256([]byte(line))
		v.Records, v.Last, v.Hash = v.Records+1, r.Number, hex.EncodeToString(sum[:])
	}
	if v.Records == 0 {
		return errors.New("the file has no audit records")
	}
	return nil
}
