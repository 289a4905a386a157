package accountcmd

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/quantity"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/iam/roles"
)

// Trust builds cmq trust.
func Trust(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "trust", Short: "manage who gets temporary credentials",
		Long: "A trust rule lets a workload or a person act as a user without an access key. The client exchanges an OpenID Connect token,\n" +
			"or the key of another user, for temporary credentials. The user is then called a role. Operators list the issuers of tokens in the\n" +
			"setting auth.issuers. To see why an exchange was refused: cmq audit list --only refusals\n\n" + app.AccountAdminHelp,
	}
	cmd.AddCommand(trustAdd(a), trustList(a), trustSet(a), trustBlock(a), trustUnblock(a), trustBlocks(a),
		trustChange(a, "disable", "disabled", "disable a rule; its credentials are refused within a second"),
		trustChange(a, "enable", "enabled", "enable a disabled rule; its unexpired credentials work again"),
		trustChange(a, "reset", "replaced by", "end all credentials of a rule for good, and replace the rule by an equal one"),
		trustChange(a, "delete", "deleted", "delete a rule; its credentials are refused within a second"))
	return cmdline.Group(cmd)
}

func trustAdd(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "add [USER]", Short: "add a trust rule for a user or for the operator's role",
		Long: "Adds a rule, and prints the role's ARN. A rule trusts either the tokens of an issuer (AssumeRoleWithWebIdentity and single sign-on),\n" +
			"or the keys of a user or an account (AssumeRole).\n\n" +
			"A token must have all claims of the rule; for alternatives, add several rules. If a claim is a list, one element must match. A value\n" +
			"may have a wildcard, as in shop:* or *@example.com. " +
			"One claim must name a subject or its owner. Slashes name a nested claim,\n" +
			"as in kubernetes.io/namespace. A rule with the claim email also needs email_verified to be true in the token.",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && cmd.Flags().Changed("operator") {
				return nil
			}
			return cmdline.ExactArgs("USER")(cmd, args)
		},
	}
	o, account := a.AccountAdminFlags(cmd), cmdline.AccountFlag(cmd)
	c, f := adminapi.NewTrustRule{}, cmd.Flags()
	f.BoolVar(&c.Operator, "operator", false, "give the operator's role instead of a user's permissions")
	readConditions := conditionFlags(cmd, &c.TrustConditions, &c.MaxDurationSeconds, &c.AllowOpen)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := cmp.Or(cmdline.RejectEmptyFlags(cmd, "account"), readConditions()); err != nil {
			return err
		}
		c.Account, c.User = *account, strings.Join(args, "")
		r, err := app.Change(cmd, o, adminapi.AddTrustRule, &c)
		if err != nil {
			return err
		}
		warnIfOpen(a, &r, c.AllowOpen)
		return a.Show(r, nil, [][]string{{"rule", r.ID}, {"role", r.RoleARN}, {"state", enabledText(r.Enabled)}})
	}
	return cmd
}

func warnIfOpen(a *app.App, r *adminapi.TrustRule, allowed bool) {
	if r.Open && !allowed {
		fmt.Fprintln(a.Stderr, "cmq: warning: "+roles.OpenWarning)
	}
}

// conditionFlags adds the flags that cmq trust add and set share. Call read after they are parsed.
func conditionFlags(cmd *cobra.Command, c *adminapi.TrustConditions, maxSeconds *int64, allowOpen *bool) (read func() error) {
	f := cmd.Flags()
	f.StringVar(&c.Issuer, "issuer", "", "trust tokens of the issuer with this `NAME` in the setting auth.issuers")
	f.StringVar(&c.Audience, "audience", "", "`TEXT` that the token's claim aud must contain")
	claims := f.StringArray("claim", nil, "`NAME=VALUE` that the token must have; repeat the flag for several claims")
	f.StringVar(&c.FromUser, "from-user", "", "let this `USER` call AssumeRole")
	f.StringVar(&c.FromAccount, "from-account", "", "the `ACCOUNT` of --from-user; without --from-user, all its users may call AssumeRole")
	f.StringVar(&c.ExternalID, "external-id", "", "`TEXT` that AssumeRole must have as ExternalId")
	f.BoolVar(allowOpen, "allow-open", false, "accept the rule although none of its claims is known to exclude strangers")
	limit := f.String("max-duration", "", "shorten new credentials and console sessions to this `DURATION`, from 15m to 12h")
	return func() error {
		c.Claims = map[string]string{}
		for _, claim := range *claims {
			name, value, _ := strings.Cut(claim, "=")
			if value == "" || c.Claims[name] != "" {
				return exit.Usagef("--claim %q must have the form NAME=VALUE, and a rule can have each name only once", claim)
			}
			c.Claims[name] = value
		}
		if f.Changed("max-duration") {
			d, err := quantity.ParseDuration(*limit)
			if err != nil || d < time.Second {
				return exit.Usagef("--max-duration is %q; it must be from 15m to 12h", *limit)
			}
			*maxSeconds = int64(d.Seconds())
		}
		return cmdline.RejectEmptyFlags(cmd, "from-user", "from-account", "external-id")
	}
}

func trustSet(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "set ID", Short: "change the conditions or the duration limit of a rule", Args: cmdline.ExactArgs("ID"),
		Long: "Changes the given conditions; --claim replaces all claims. If the rule still admits every subject that it did, its\n" +
			"credentials keep working. Any other change needs --end-credentials, and gives the rule a new id.",
	}
	o, c := a.AccountAdminFlags(cmd), adminapi.TrustRuleChange{}
	readConditions := conditionFlags(cmd, &c.TrustConditions, &c.MaxDurationSeconds, &c.AllowOpen)
	cmd.Flags().BoolVar(&c.EndCredentials, "end-credentials", false, "accept a change that ends the rule's credentials")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := readConditions(); err != nil {
			return err
		}
		if c.TrustConditions.String() == "" && c.MaxDurationSeconds == 0 {
			return exit.Usagef("nothing to change; give a condition such as --claim, or --max-duration")
		}
		list, err := app.Fetch(cmd, o, adminapi.ListTrustRules, nil)
		if err != nil {
			return err
		}
		c.ID = args[0]
		if i := slices.IndexFunc(list.Rules, func(r adminapi.TrustRule) bool { return r.ID == c.ID }); i >= 0 {
			keepOmitted(&c.TrustConditions, &list.Rules[i].TrustConditions)
		}
		r, err := app.Change(cmd, o, adminapi.SetTrustRule, &c)
		if err != nil {
			return err
		}
		warnIfOpen(a, &r, c.AllowOpen)
		return a.Show(r, nil, [][]string{{"rule", r.ID}, {"trusts", r.TrustConditions.String()}})
	}
	return cmd
}

func keepOmitted(c, old *adminapi.TrustConditions) {
	c.Issuer, c.Audience = cmp.Or(c.Issuer, old.Issuer), cmp.Or(c.Audience, old.Audience)
	c.ExternalID = cmp.Or(c.ExternalID, old.ExternalID)
	if c.FromAccount == "" {
		c.FromAccount, c.FromUser = old.FromAccount, cmp.Or(c.FromUser, old.FromUser)
	}
	if len(c.Claims) == 0 {
		c.Claims = old.Claims
	}
}

func trustList(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the trust rules, and when the credentials of each were last used", Args: cmdline.ExactArgs()}
	o := a.AccountAdminFlags(cmd)
	account := cmd.Flags().String("account", "", "only the rules of this `ACCOUNT`, by name or number")
	user := cmd.Flags().String("user", "", "only the rules of this `USER`, by name or number")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := app.Fetch(cmd, o, adminapi.ListTrustRules, url.Values{"account": {*account}, "user": {*user}})
		if err != nil {
			return err
		}
		rows := output.Map(list.Rules, func(r adminapi.TrustRule) []string {
			trusts := r.TrustConditions.String()
			if r.MaxDurationSeconds != 0 {
				trusts += ", max-duration " + output.Duration(time.Duration(r.MaxDurationSeconds)*time.Second)
			}
			return []string{r.ID, cmp.Or(r.AccountName, "operator"), r.RoleARN, enabledText(r.Enabled), output.Time(r.LastUsed), trusts}
		})
		return a.Show(list.Rules, []string{"RULE", "ACCOUNT", "ROLE", "STATE", "LAST USED", "TRUSTS"}, rows)
	}
	return cmd
}

func trustChange(a *app.App, do, done, short string) *cobra.Command {
	cmd := &cobra.Command{Use: do + " ID", Short: short, Args: cmdline.ExactArgs("ID")}
	o := a.AccountAdminFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r, err := app.Change(cmd, o, adminapi.TrustRuleActions[do], &adminapi.TrustRuleID{ID: args[0]})
		if err != nil {
			return err
		}
		return a.Show(r, nil, [][]string{{done, r.ID}})
	}
	return cmd
}
