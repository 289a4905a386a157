package app

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

// AccountAdminHelp ends the help of the command groups that have AccountAdminFlags.
const AccountAdminHelp = "Operators run these commands at an admin address: see cmq key. An account's administrator runs them for that account, with the\n" +
	"endpoint and the access key of any client command. To appoint an administrator: cmq user grant USER account-admin"

// accountAccess decides whether a command acts as the user of an access key instead of as an operator, and then sends its requests to
// the endpoint.
type accountAccess struct {
	cmd *cobra.Command

	decided, useKey bool
	caller          *adminapi.Caller // the answer of the endpoint, if it was asked
	undecidable     error            // why the command can act neither with the key nor as an operator
}

// AccountAdminFlags is OperatorFlags for a command that account administrators may run too. It also adds TargetFlags.
func (a *App) AccountAdminFlags(cmd *cobra.Command) *Operator {
	o := a.OperatorFlags(cmd)
	a.TargetFlags(cmd)
	o.account = &accountAccess{cmd: cmd}
	return o
}

// UseAccessKey makes a command with AccountAdminFlags sign with the access key, even if that is not an administrator's.
func (o *Operator) UseAccessKey() { o.account.decided, o.account.useKey = true, true }

// HasOnlyAccessKey reports whether id is the configured access key, and nothing says that the user is an operator.
func (o *Operator) HasOnlyAccessKey(id string) bool {
	t, err := o.App.ResolveTarget()
	return err == nil && t.SecretID == id && !o.account.hasOperatorFlags() && !o.hasOperatorEnvironment()
}

func (x *accountAccess) hasOperatorFlags() bool {
	return slices.ContainsFunc([]string{"admin", "operator-id", "operator-key", "secret-file"}, x.cmd.Flags().Changed)
}

func (o *Operator) hasOperatorEnvironment() bool {
	return o.App.Env("CMQ_ADMIN")+o.App.Env("CMQ_OPERATOR_ID")+o.App.Env("CMQ_OPERATOR_KEY") != ""
}

// chosen reports whether the command uses the access key. Flags decide first, then the operator's environment variables. Without either,
// the key is used if it is an administrator's, so that a script which has an application's key in its environment still acts as an operator.
func (x *accountAccess) chosen(o *Operator) (bool, error) {
	if !x.decided {
		x.decided = true
		switch {
		case x.hasOperatorFlags() && x.cmd.Flags().Changed("secret-id"):
			x.undecidable = x.requireKnownID(o)
		case x.hasOperatorFlags():
		case slices.ContainsFunc([]string{"endpoint", "secret-id", "secret-key", "role-arn", "token-file"}, x.cmd.Flags().Changed):
			x.useKey = true
		case x.cmd.Flags().Changed("context") && o.login == nil: // with an operator's login, the context is for both kinds of command
			x.useKey = true
		case !o.hasOperatorEnvironment():
			x.useKey, x.undecidable = x.isAdministrator(o)
		}
	}
	o.App.ActsAsAccount = x.useKey
	return x.useKey, x.undecidable
}

// explainFailure says why the access key was not used, after a request as an operator has failed with err.
func (x *accountAccess) explainFailure(a *App, err error) {
	if _, unreachable := errors.AsType[*adminapi.UnreachableError](err); x.caller != nil && (unreachable || adminapi.CodeOf(err) == adminapi.CodeForbidden) {
		fmt.Fprintf(a.Stderr, "cmq: the access key was not used, because user %s is not an administrator of account %s\n", x.caller.UserName, x.caller.AccountName)
	}
}

// call passes request a client for the first HTTP endpoint that accepts a connection.
func (x *accountAccess) call(a *App, request func(*adminapi.Client) error) error {
	t, err := a.ResolveTarget()
	if err != nil {
		return err
	}
	_, endpoints := t.ByProtocol()
	if len(endpoints) == 0 {
		return exit.Usagef("this command needs an http:// or https:// endpoint, not %s", t.Endpoints[0])
	}
	private, err := t.TLSConfig()
	if err != nil {
		return exit.UsageError{Text: err.Error()}
	}
	ctx, stop := interrupt.Context(x.cmd.Context())
	key, err := a.Credentials(ctx, &t)
	stop()
	if err != nil {
		return err
	}
	for _, endpoint := range endpoints {
		base, invalid := adminapi.ParseURL(strings.TrimSuffix(endpoint, "/v2/index.php"))
		if invalid != nil {
			return exit.Usagef("%q is not an endpoint of the form http://HOST:PORT", endpoint)
		}
		err = request(&adminapi.Client{
			URL: base + adminapi.ClientPrefix, Credentials: adminapi.Credentials{ID: key.SecretID, Key: []byte(key.SecretKey)}, Timeout: adminapi.DefaultTimeout,
			Transport: httpclient.Transport(httpclient.Options{TLS: private}), IgnoreRedirects: true,
			OnResponse: func(_ string, warnings []string) {
				for _, warning := range warnings {
					fmt.Fprintf(a.Stderr, "cmq: warning: %s\n", warning)
				}
			},
		})
		switch e := err.(type) {
		case *adminapi.NotAdminError:
			if e.Err != nil {
				return fmt.Errorf("the request to %s failed: %w", endpoint, e.Err)
			}
			return fmt.Errorf("%s does not serve account administrators; is it an HTTP endpoint of cmq?", endpoint)
		case *adminapi.UnreachableError:
			err = exit.UnreachableError{Err: fmt.Errorf("%s cannot be reached: %w", endpoint, e.Err)}
			if !e.BeforeSending() { // the node may have made the change
				return err
			}
		default:
			return err
		}
	}
	return err
}
