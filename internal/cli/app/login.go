package app

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Login is a temporary key that cmq login has saved in a context. After cmq logout, only RoleARN remains, for the next login.
type Login struct {
	RoleARN   string    `json:"roleArn"`
	Person    string    `json:"person,omitempty"`
	SecretID  string    `json:"secretId,omitempty"`
	SecretKey string    `json:"secretKey,omitempty"`
	Expires   time.Time `json:"expires,omitzero"`
}

// check returns an error that says what to do if the login of the named context has ended.
func (l *Login) check(name string) error {
	again := "to log in again, run: cmq login " + output.ShellQuoteIfNeeded(name)
	switch {
	case l.SecretID == "":
		return fmt.Errorf("you have logged out of the context %s; %s", name, again)
	case !time.Now().Before(l.Expires):
		return fmt.Errorf("the login of the context %s expired at %s; %s", name, l.Expires.Local().Format(time.DateTime), again)
	}
	return nil
}

// loginSource returns the source of credentials for a context with a login. It reads the context each time, so that a long command outlives
// its login if the person has logged in again with the same role.
func (a *App) loginSource(name string, first SavedContext) func(context.Context) (client.Credentials, error) {
	return func(context.Context) (client.Credentials, error) {
		l := first.Login
		if c, _, err := a.SavedContext(name); err == nil && c.Login != nil && c.Endpoint == first.Endpoint && c.Login.RoleARN == l.RoleARN {
			l = c.Login
		}
		if err := l.check(name); err != nil {
			return client.Credentials{}, &client.CredentialsError{Err: err, Permanent: true}
		}
		return client.Credentials{SecretID: l.SecretID, SecretKey: l.SecretKey, Expires: l.Expires}, nil
	}
}

// UseOperatorLogin gives a command the admin address and the operator's key that cmq login has saved, unless flags or variables give others.
// Call it after the flags are parsed.
func (a *App) UseOperatorLogin(cmd *cobra.Command) {
	admin, o := cmd.Flags().Lookup("admin"), a.operators[cmd]
	if admin == nil || cmd.Annotations[IgnoresLogin] != "" {
		return
	}
	c, name, _ := a.SavedContext(cmp.Or(a.Target.Context, a.Env("CMQ_CONTEXT"))) // an operator must be able to work without contexts
	if c.OperatorLogin == nil || c.OperatorLogin.SecretID == "" {
		return
	}
	if endpoint := a.Env("CMQ_ENDPOINT"); a.Target.Context == "" && endpoint != "" && endpoint != c.Endpoint { // the shell is set up for another cluster
		return
	}
	if o != nil && o.ID+o.Key+o.SecretFile+a.Env("CMQ_OPERATOR_ID")+a.Env("CMQ_OPERATOR_KEY") != "" {
		return
	}
	a.defaultAdminCA = c.CAFile
	if c.Admin != "" && !admin.Changed && a.Env("CMQ_ADMIN") == "" {
		_ = admin.Value.Set(c.Admin) // a string accepts any value
	}
	if o != nil {
		o.login, o.loginContext = c.OperatorLogin, name
	}
}

// IgnoresLogin is the annotation of commands whose --admin never comes from a context.
const IgnoresLogin = "ignores-login"

// hasBothLogins reports whether the command has an operator's login, and also takes its access key from a login.
func (o *Operator) hasBothLogins() bool {
	t, _ := o.App.ResolveTarget() // an incomplete target has no login
	return o.login != nil && t.Renew != nil
}
