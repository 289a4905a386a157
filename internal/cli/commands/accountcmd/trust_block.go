package accountcmd

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/api/sentence"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/output"
)

// runWithBlock adds the argument and the flags that name a block, and makes the command call run.
func runWithBlock(a *app.App, cmd *cobra.Command, run func(*app.Operator, *adminapi.SubjectBlock) error) *cobra.Command {
	o, b := a.AccountAdminFlags(cmd), new(adminapi.SubjectBlock)
	cmd.Flags().StringVar(&b.Issuer, "issuer", "", "only for tokens of the issuer with this `NAME`")
	cmd.Flags().StringVar(&b.Account, "account", "", "only for the roles of this `ACCOUNT`, by name or number")
	cmd.Args = cmdline.ExactArgs("SUBJECT")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := cmdline.RejectEmptyFlags(cmd, "account", "issuer"); err != nil {
			return err
		}
		b.Subject = args[0]
		return run(o, b)
	}
	return cmd
}

func blockedRoles(b *adminapi.Block) string {
	if b.Account == "" {
		return "all"
	}
	return "of account " + cmp.Or(b.AccountName, b.Account)
}

func trustBlock(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "block SUBJECT", Short: "end all credentials and console sessions of a person or workload, and refuse its tokens",
		Long: "SUBJECT is the name that cmq audit list shows (case-insensitive), or the token's sub claim. The block includes each sub\n" +
			"that has signed in under that name at this site, also with an unverified address. If there is none, the command\n" +
			"warns. cmq refuses the tokens that have the name, verified or not, or a blocked sub, and no others.\n" +
			"The block covers all rules, chained roles and both sites. An account administrator's block covers only that account.\n\n" +
			"The command lists the access keys and trust rules that the subject has created. They keep working, because\n" +
			"applications may use them. You can repeat the command to see the list again.",
	}
	return runWithBlock(a, cmd, func(o *app.Operator, b *adminapi.SubjectBlock) error {
		r, err := app.Change(cmd, o, adminapi.BlockSubject, b)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), auditSearchTimeout)
		defer cancel()
		if err := addFromAuditLog(ctx, o, &r); err != nil {
			fmt.Fprintf(a.Stderr, "cmq: the block is in force, but the list may lack old keys: %v\n",
				sentence.Of(err))
		}
		rows := [][]string{{"blocked", r.Subject}, {"issuer", cmp.Or(r.Issuer, "all")}, {"roles", blockedRoles(&r.Block)}}
		for _, sub := range r.Subs {
			rows = append(rows, []string{"sub", strconv.Quote(sub)})
		}
		for _, k := range r.Keys {
			holder := "operators"
			if !k.Operator {
				holder = k.AccountName + "/" + cmp.Or(k.User, "root")
			}
			rows = append(rows, []string{"created key", k.ID + " of " + holder + ", " + enabledText(k.Enabled)})
		}
		for _, rule := range r.Rules {
			rows = append(rows, []string{"created rule", rule.ID + " for " + rule.RoleARN + ", " + enabledText(rule.Enabled)})
		}
		return a.Show(r, nil, rows)
	})
}

// auditSearchTimeout limits the searches that follow a block.
const auditSearchTimeout = 30 * time.Second

// searchAuditLog passes the records that contain a text to visit.
func searchAuditLog(ctx context.Context, o *app.Operator, text string, visit func(adminapi.AuditRecord)) error {
	query := url.Values{"search": {text}}
	for {
		page, err := app.Get(ctx, o, adminapi.ListAuditRecords, query)
		for _, record := range page.Records {
			visit(record)
		}
		if err != nil || page.Next == "" {
			return err
		}
		query.Set("cursor", page.Next)
	}
}

// addFromAuditLog adds the keys and rules that the subject has created before the metadata recorded their creators.
func addFromAuditLog(ctx context.Context, o *app.Operator, r *adminapi.BlockResult) error {
	created := map[string]bool{}
	note := func(record adminapi.AuditRecord) {
		by, temporary := api.ParseTemporaryID(record.Key)
		isCreation := record.Action == "CreateKey" || record.Action == "AddTrustRule"
		if on := strings.Fields(record.On); isCreation && temporary && len(on) > 1 && by.BelongsTo(r.Subject) {
			created[on[1]] = r.Account == "" || r.Account == record.Owner
		}
	}
	err := cmp.Or(searchAuditLog(ctx, o, "CreateKey", note), searchAuditLog(ctx, o, "AddTrustRule", note))
	for _, k := range r.Keys {
		delete(created, k.ID)
	}
	for _, rule := range r.Rules {
		delete(created, rule.ID)
	}
	if len(created) == 0 {
		return err
	}
	keys, noKeys := app.Get(ctx, o, adminapi.ListKeys, nil)
	rules, noRules := app.Get(ctx, o, adminapi.ListTrustRules, nil)
	r.Keys = append(r.Keys, slices.DeleteFunc(keys.Keys, func(k adminapi.Key) bool { return !created[k.ID] })...)
	r.Rules = append(r.Rules, slices.DeleteFunc(rules.Rules, func(k adminapi.TrustRule) bool { return !created[k.ID] })...)
	return cmp.Or(err, noKeys, noRules)
}

func trustUnblock(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "unblock SUBJECT", Short: "remove a block; the credentials that it has ended stay ended"}
	return runWithBlock(a, cmd, func(o *app.Operator, b *adminapi.SubjectBlock) error {
		r, err := app.Change(cmd, o, adminapi.UnblockSubject, b)
		if err != nil {
			return err
		}
		return a.Show(r, nil, [][]string{{"unblocked", r.Subject}})
	})
}

func trustBlocks(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "blocks", Short: "list the blocked subjects", Args: cmdline.ExactArgs()}
	o := a.AccountAdminFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := app.Fetch(cmd, o, adminapi.ListBlocks, nil)
		if err != nil {
			return err
		}
		rows := output.Map(list.Blocks, func(b adminapi.Block) []string {
			subs := cmp.Or(strings.Join(output.Map(b.Subs, strconv.Quote), ", "), "none known")
			return []string{b.Subject, cmp.Or(b.Issuer, "all"), blockedRoles(&b), output.Time(b.Since), subs}
		})
		return a.Show(list.Blocks, []string{"SUBJECT", "ISSUER", "ROLES", "SINCE", "SUB CLAIMS"}, rows)
	}
	return cmd
}
