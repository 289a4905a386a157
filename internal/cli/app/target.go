package app

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/sentence"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/node/config"
)

// TargetFlags adds the flags for the endpoint and the credentials to client commands.
func (a *App) TargetFlags(cmds ...*cobra.Command) {
	for _, c := range cmds {
		f := c.Flags()
		a.EndpointFlags(c)
		f.StringVar(&a.Target.SecretID, "secret-id", "", "id of the access key (or CMQ_SECRET_ID)")
		f.StringVar(&a.Target.SecretKey, "secret-key", "", "secret of the access key (or CMQ_SECRET_KEY)")
		f.StringVar(&a.Target.RoleARN, "role-arn", "", "role to assume with --token-file, instead of an access key (or CMQ_ROLE_ARN, AWS_ROLE_ARN)")
		f.StringVar(&a.Target.TokenFile, "token-file", "", "file with the token for --role-arn (or CMQ_TOKEN_FILE, AWS_WEB_IDENTITY_TOKEN_FILE)")
		f.StringVar(&a.Target.Context, "context", "", "saved context (endpoint and access key) to use, see: cmq context (or CMQ_CONTEXT)")
	}
}

// EndpointFlags adds the part of TargetFlags that says how to reach the service.
func (a *App) EndpointFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceVar(&a.Target.Endpoints, "endpoint", nil, "address of the service, such as http://127.0.0.1:7670, or tcp://127.0.0.1:7671 for "+
		"sending and receiving over TCP; repeat the flag for more nodes (or CMQ_ENDPOINT, separated by commas)")
	a.ServerCAFlag(cmd)
	f.StringVar(&a.Target.Cert, "client-cert", "", "file with the client certificate, if the server requires one (or CMQ_CLIENT_CERT)")
	f.StringVar(&a.Target.CertKey, "client-key", "", "file with the private key of --client-cert (or CMQ_CLIENT_KEY)")
}

// ContactsAWS is the annotation of commands that use AWS's variables for Amazon. Their token is never sent to cmq.
const ContactsAWS = "contacts-aws"

// placeholderKey is the id and the secret with which commands sign for a server that needs no key.
const placeholderKey = "(none)"

// ResolveTarget completes the target from the flags. It takes each missing value from the context of --context, then from the
// environment, and then from the context of CMQ_CONTEXT or the current context. The first source that has a part of an access key or
// of a role decides which of the two is used. AWS's variables come last, because they may be meant for Amazon.
func (a *App) ResolveTarget() (connection.Target, error) {
	t := a.Target
	places := []config.KeyLocation{{ID: t.SecretID, Secret: t.SecretKey, IDAt: cmp.Or(t.KeySource, "--secret-id"), SecretAt: cmp.Or(t.KeySource, "--secret-key")}}
	from := func(c SavedContext, endpointAt, idAt, secretAt string) {
		if len(t.Endpoints) == 0 && c.Endpoint != "" {
			t.EndpointSource = endpointAt
			for e := range strings.SplitSeq(c.Endpoint, ",") {
				t.Endpoints = append(t.Endpoints, strings.TrimSpace(e))
			}
		}
		if !t.HasRole() && t.Renew == nil {
			t.SecretID, t.SecretKey = cmp.Or(t.SecretID, c.SecretID), cmp.Or(t.SecretKey, c.SecretKey)
		}
		if !t.HasKey() {
			t.RoleARN, t.TokenFile = cmp.Or(t.RoleARN, c.RoleARN), cmp.Or(t.TokenFile, c.TokenFile)
		}
		t.CA, t.Cert, t.CertKey = cmp.Or(t.CA, c.CAFile), cmp.Or(t.Cert, c.CertFile), cmp.Or(t.CertKey, c.KeyFile)
		places = append(places, config.KeyLocation{ID: c.SecretID, Secret: c.SecretKey, IDAt: idAt, SecretAt: secretAt})
	}
	complete := false // a context with a login has been read; another context's key would be for another cluster
	saved := func(name string) error {
		c, name, err := a.SavedContext(name)
		at := "the saved context " + name
		if c.Login != nil && !t.HasKey() && !t.HasRole() {
			t.SecretID, t.Renew = c.Login.SecretID, a.loginSource(name, c)
			login := "the login of the context " + name + ", which cmq login renews"
			places = append(places, config.KeyLocation{ID: c.Login.SecretID, Secret: c.Login.SecretKey, IDAt: login, SecretAt: login})
		}
		from(c, at, at, at)
		complete = c.HasLogin()
		return err
	}
	if t.Context != "" {
		if err := saved(t.Context); err != nil {
			return t, err
		}
	}
	from(SavedContext{
		Endpoint: a.Env("CMQ_ENDPOINT"), SecretID: a.Env("CMQ_SECRET_ID"), SecretKey: a.Env("CMQ_SECRET_KEY"),
		RoleARN: a.Env("CMQ_ROLE_ARN"), TokenFile: a.Env("CMQ_TOKEN_FILE"),
		CAFile: a.Env("CMQ_SERVER_CA"), CertFile: a.Env("CMQ_CLIENT_CERT"), KeyFile: a.Env("CMQ_CLIENT_KEY"),
	}, "CMQ_ENDPOINT", "CMQ_SECRET_ID", "CMQ_SECRET_KEY")
	if len(t.Endpoints) == 0 || (t.SecretID == "" || t.SecretKey == "") && (t.RoleARN == "" || t.TokenFile == "") && !complete {
		if err := saved(a.Env("CMQ_CONTEXT")); err != nil {
			return t, err
		}
	}
	a.IDSource, a.secretSource = config.KeyFrom(places)
	awsRole, awsToken := a.Env("AWS_ROLE_ARN"), a.Env("AWS_WEB_IDENTITY_TOKEN_FILE")
	if a.CurrentCmd != nil && a.CurrentCmd.Annotations[ContactsAWS] != "" {
		awsRole, awsToken = "", ""
	}
	switch {
	case len(t.Endpoints) == 0:
		return t, exit.Usagef("no endpoint: give --endpoint http://HOST:PORT, set CMQ_ENDPOINT, or save one with: cmq context add\nto start a local " +
			"cluster for trying cmq, run: cmq dev")
	case t.Renew != nil:
	case t.HasKey() && t.HasRole():
		return t, exit.Usagef("both an access key and a role were given; use either --secret-id and --secret-key, or --role-arn and --token-file")
	case !t.HasKey() && !t.HasRole() && a.needsNoKey(t):
		t.SecretID, t.SecretKey = placeholderKey, placeholderKey
	case t.HasRole() || !t.HasKey() && awsToken != "":
		t.RoleARN, t.TokenFile = cmp.Or(t.RoleARN, awsRole), cmp.Or(t.TokenFile, awsToken)
		if t.RoleARN == "" || t.TokenFile == "" {
			return t, exit.Usagef("a role and a token file must be given together: use --role-arn and --token-file, or CMQ_ROLE_ARN and CMQ_TOKEN_FILE")
		}
	case t.SecretID == "" || t.SecretKey == "":
		return t, exit.Usagef("no access key: give --secret-id and --secret-key, set CMQ_SECRET_ID and CMQ_SECRET_KEY, or save them with: cmq context add\n" +
			"with single sign-on, run: cmq login --role ROLE; for local development, cmq dev --any-aws-key needs no key")
	}
	return t, nil
}

// Client creates the client for a command.
func (a *App) Client(opts ...client.Option) (*client.Client, error) {
	t, err := a.ResolveTarget()
	if err != nil {
		return nil, err
	}
	a.resolvedTarget = t
	return t.Client(t.Endpoints, append(opts, client.WithThrottleWait(throttleWait, a.throttleNotice()))...)
}

// throttleWait is how long one request of a command waits for a rate quota. It is long, because the user sees a notice and can press Ctrl-C.
const throttleWait = 15 * time.Minute

// throttleNotice returns a function that prints a notice the first time a request must wait a second or longer for a quota.
func (a *App) throttleNotice() func(error) {
	var once sync.Once
	return func(err error) {
		if reason, _ := advice.ServiceErrorOf(err); client.RetryAfter(err) >= time.Second {
			once.Do(func() { fmt.Fprintf(a.Stderr, "cmq: %s; waiting to retry\n", sentence.In(reason.Message)) })
		}
	}
}

// DescribeEndpoints names the endpoints of the command's client and where they come from, for a question before something is deleted.
func (a *App) DescribeEndpoints() string {
	return strings.Join(a.resolvedTarget.Endpoints, ",") + ", which comes from " + cmp.Or(a.resolvedTarget.EndpointSource, "--endpoint")
}

// WithClient runs f with a client; Ctrl-C ends its context.
func (a *App) WithClient(cmd *cobra.Command, f func(ctx context.Context, c *client.Client) error, opts ...client.Option) error {
	c, err := a.Client(opts...)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, stop := interrupt.Context(cmd.Context())
	defer stop()
	return f(ctx, c)
}
