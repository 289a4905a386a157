package accountcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/nearest"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/iampolicy"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/textfile"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// Policy builds cmq policy.
func Policy(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "policy", Short: "manage the policies that give permissions to users",
		Long: "A policy is a document in the format of Tencent's Cloud Access Management (CAM). It belongs to an account, and applies to the\n" +
			"users to which it is attached. A request is allowed only if one of the user's policies allows it, and none of them denies it.",
	}
	cmd.AddCommand(policyImport(a), policyList(a), policyShow(a), policyDelete(a),
		policyAttach(a, "attach", "grant", "attach a policy to a user"),
		policyAttach(a, "detach", "revoke", "detach a policy from a user"))
	return cmdline.Group(cmd)
}

func policyImport(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "import NAME FILE", Short: "import a policy from a file; - is standard input", Args: cmdline.ExactArgs("NAME", "FILE"),
		Long: "Imports a policy from a file; - is standard input. A document with any unknown field or value is rejected, so that no deny\n" +
			"statement is silently skipped.\n\n" +
			"An identity policy of AWS IAM is converted, also from the output of aws iam get-policy-version or get-role-policy.\n" +
			"The command lists what it skips, such as actions of services other than SQS and SNS, and refuses a policy that cmq\n" +
			"cannot express. To see the result, run: cmq policy show NAME",
	}
	o := a.AccountAdminFlags(cmd)
	account := cmdline.AccountFlag(cmd)
	lenient := cmd.Flags().Bool("lenient", false, "skip policy statements that concern only services that cmq does not provide")
	replace := cmd.Flags().Bool("replace", false, "replace the existing policy of this name; the change applies to all users to which it is attached")
	var aws iampolicy.Options
	cmd.Flags().StringVar(&aws.Account, "aws-account", "",
		"of an IAM policy, convert only the resources of the AWS account with this `number`")
	cmd.Flags().StringVar(&aws.Region, "aws-region", "",
		"of an IAM policy, convert only the resources in this `region`")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		document, err := readAll(a, args[1])
		if err != nil {
			return err
		}
		document, notes, err := convertIfAWS(document, aws)
		if err != nil {
			return err
		}
		p, err := app.Change(cmd, o, adminapi.ChangePolicy,
			&adminapi.PolicyChange{Do: "import", Account: *account, Name: args[0], Document: document, Lenient: *lenient, Replace: *replace})
		if err != nil {
			return err
		}
		p.Notes = append(notes, p.Notes...)
		for _, note := range p.Notes {
			fmt.Fprintf(a.Stderr, "cmq: %s\n", note)
		}
		counts := "not attached to any user yet; attach it with: cmq policy attach " + p.Name + " USER"
		if len(p.Users) > 0 {
			counts = "now applies to " + strings.Join(p.Users, ", ")
		}
		return a.Show(viewOfPolicy(p), nil, [][]string{{"imported", p.Name, counts}})
	}
	return cmd
}

// convertIfAWS converts a policy of AWS IAM, and returns any other text unchanged.
func convertIfAWS(text string, o iampolicy.Options) (document string, notes []string, err error) {
	if !policy.LooksLikeAWS(text) {
		if o != (iampolicy.Options{}) {
			return "", nil, exit.Usagef("--aws-account and --aws-region apply only to a policy of AWS IAM, and this file is not one")
		}
		return text, nil, nil
	}
	document, notes, err = iampolicy.Convert(text, o)
	if err != nil {
		return "", nil, fmt.Errorf("nothing was imported, because this AWS IAM policy cannot be converted:\n%w", err)
	}
	return document, append([]string{"converted from AWS IAM; review the result with cmq policy show"}, notes...), nil
}

// readAll returns the text of a file, or of standard input for "-".
func readAll(a *app.App, file string) (string, error) {
	const limit = 1 << 20 // far above the size of a policy; the server enforces the real limit
	in := a.Stdin
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", exit.UsageError{Text: err.Error()}
		}
		defer f.Close()
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(textfile.DecodeToUTF8(in, ""), limit))
	if err != nil {
		return "", exit.UsageError{Text: err.Error()}
	}
	if textfile.Check(string(text)) != nil {
		return "", exit.Usagef("the policy is not valid text; save it as UTF-8")
	}
	return string(text), nil
}

func policyList(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the policies of an account, and the presets (built-in policies)", Args: cmdline.ExactArgs()}
	o := a.AccountAdminFlags(cmd)
	account := cmdline.AccountFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list, err := app.Fetch(cmd, o, adminapi.ListPolicies, ofAccount(*account))
		if err != nil {
			return err
		}
		var rows [][]string
		for _, p := range list.Policies {
			about := p.About
			if !p.Preset {
				about = fmt.Sprintf("version %d", p.Version)
			}
			rows = append(rows, []string{p.Name, map[bool]string{true: "preset", false: "own"}[p.Preset], about, strings.Join(p.Users, ", ")})
		}
		return a.Show(output.Map(list.Policies, viewOfPolicy), []string{"NAME", "KIND", "DESCRIPTION", "USERS"}, rows)
	}
	return cmd
}

func policyShow(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "show POLICY", Short: "show the document of a policy or preset (built-in policy)", Args: cmdline.ExactArgs("POLICY")}
	o := a.AccountAdminFlags(cmd)
	account := cmdline.AccountFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		list, err := app.Fetch(cmd, o, adminapi.ListPolicies, ofAccount(*account))
		if err != nil {
			return err
		}
		var names []string
		for _, p := range list.Policies {
			names = append(names, p.Name)
			if !strings.EqualFold(p.Name, args[0]) {
				continue
			}
			if a.Output == "json" {
				return a.Show(viewOfPolicy(p), nil, nil)
			}
			text := p.Document
			var lines bytes.Buffer
			if p.Preset && json.Indent(&lines, []byte(text), "", "  ") == nil { // imported documents keep their formatting
				text = lines.String()
			}
			_, err := fmt.Fprintln(a.Stdout, strings.TrimRight(text, "\n"))
			return err
		}
		return fmt.Errorf("there is no policy %s%s; see: cmq policy list", args[0], nearest.Hint(args[0], names))
	}
	return cmd
}

func policyDelete(a *app.App) *cobra.Command {
	cmd := &cobra.Command{Use: "delete POLICY", Short: "delete a policy that is not attached to any user", Args: cmdline.ExactArgs("POLICY")}
	o := a.AccountAdminFlags(cmd)
	account := cmdline.AccountFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		p, err := app.Change(cmd, o, adminapi.ChangePolicy, &adminapi.PolicyChange{Do: "delete", Account: *account, Name: args[0]})
		if err != nil {
			return err
		}
		return a.Show(viewOfPolicy(p), nil, [][]string{{"deleted", p.Name}})
	}
	return cmd
}

// policyAttach builds cmq policy attach and detach, which do the same as cmq user grant and revoke.
func policyAttach(a *app.App, name, do, short string) *cobra.Command {
	cmd := &cobra.Command{Use: name + " POLICY USER", Short: short, Args: cmdline.ExactArgs("POLICY", "USER")}
	o := a.AccountAdminFlags(cmd)
	account := cmdline.AccountFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return attach(a, o, cmd, &adminapi.UserChange{Do: do, Account: *account, User: args[1], Grant: adminapi.Grant{Policy: args[0]}})
	}
	return cmd
}
