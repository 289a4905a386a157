package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/config"
)

// Operator holds the admin address and the credentials that an operator command was given. Its methods and the functions Get, Post, Fetch and
// Change call the admin API with them. At returns a copy that reaches another node.
type Operator struct {
	App                *App
	Admin              string // the admin address, as the user gave it
	ID, Key            string // an operator key; empty if none was given
	SecretFile         string // the file with the cluster secret; empty if none was given
	ResponderAnnounced bool   // AnnounceResponder has been called, or is not wanted

	login        *Login // replaces an operator key; nil if there is none, see UseOperatorLogin
	loginContext string

	transport  http.RoundTripper // if nil, each request uses a new connection
	firstAdmin string            // in a result of At, the address that the user gave
	localNode  string            // HOST:PORT; see UseLocalNode

	account *accountAccess // nil unless the command has AccountAdminFlags
}

// DefaultAdmin is the admin address of the first node of cmq dev, and of a server without configuration.
const DefaultAdmin = "http://127.0.0.1:7673"

// AdminFlag adds --admin and --server-ca to a command.
func (a *App) AdminFlag(cmd *cobra.Command, to *string) {
	cmd.Flags().StringVar(to, "admin", cmp.Or(a.AdminAddr, a.Env("CMQ_ADMIN"), DefaultAdmin), "admin address of any node of the cluster (or CMQ_ADMIN)")
	a.ServerCAFlag(cmd)
}

// AnnounceResponder prints which node responded if the user did not choose the admin address, because any cluster may listen at the
// default address.
func (a *App) AnnounceResponder(who, admin string) {
	if who != "" && !a.CurrentCmd.Flags().Changed("admin") && a.Env("CMQ_ADMIN") == "" {
		fmt.Fprintf(a.Stderr, "cmq: connected to %s at %s; use --admin to choose another node\n", who, admin)
	}
}

// OperatorFlags adds the flags for the admin address and the operator's credentials to a command, and returns the Operator that
// gets their values.
func (a *App) OperatorFlags(cmd *cobra.Command) *Operator {
	o := a.CredentialFlags(cmd)
	a.AdminFlag(cmd, &o.Admin)
	return o
}

// CredentialFlags is OperatorFlags for a command that defines --admin itself.
func (a *App) CredentialFlags(cmd *cobra.Command) *Operator {
	o := &Operator{App: a}
	if a.operators == nil {
		a.operators = make(map[*cobra.Command]*Operator)
	}
	a.operators[cmd] = o
	f := cmd.Flags()
	f.StringVar(&o.ID, "operator-id", "", "id of an operator key; needed for a node on another machine (or CMQ_OPERATOR_ID)")
	f.StringVar(&o.Key, "operator-key", "", "secret of the operator key (or CMQ_OPERATOR_KEY)")
	f.StringVar(&o.SecretFile, "secret-file", "", "file with the cluster secret, which then signs the requests instead of an operator key")
	return o
}

// OperatorOf returns the result of OperatorFlags for a command, or nil if the command does not have these flags.
func (a *App) OperatorOf(cmd *cobra.Command) *Operator { return a.operators[cmd] }

// KeepConnections makes requests reuse their connections, for commands that send many. The returned function closes the connections.
func (o *Operator) KeepConnections() (closeAll func()) {
	transport, err := o.newTransport(2)
	if err != nil {
		return func() {} // the first request reports the error
	}
	o.transport = transport
	return transport.CloseIdleConnections
}

// Call passes a client to request, and prepares the error of request for the command line. The client prints the warnings of responses. Each
// call reads the secret file again, so a long command keeps working while the cluster's secret is replaced.
func (o *Operator) Call(request func(*adminapi.Client) error) error {
	if o.account != nil {
		if useKey, err := o.account.chosen(o); err != nil {
			return err
		} else if useKey {
			return o.account.call(o.App, request)
		}
	}
	c, err := o.Client()
	if err != nil {
		return err
	}
	c.OnResponse = func(node string, warnings []string) {
		if !o.ResponderAnnounced {
			o.ResponderAnnounced = true
			o.App.AnnounceResponder(node, c.URL)
		}
		for _, warning := range warnings {
			fmt.Fprintf(o.App.Stderr, "cmq: warning: %s\n", warning)
		}
	}
	err = request(c)
	if o.account != nil {
		defer o.account.explainFailure(o.App, err)
	}
	switch e := err.(type) { // errors about a wrong address name it as the user wrote it
	case *adminapi.UnreachableError:
		return exit.UnreachableError{Err: e}
	case *adminapi.NotAdminError:
		e.URL = o.Admin
	case *adminapi.Error:
		if e.Code == adminapi.CodeUnknownEndpoint {
			e.Message = strings.Replace(e.Message, c.URL, o.Admin, 1)
		}
		refused := e.Code == adminapi.CodeForbidden || e.Code == adminapi.CodeUnauthorized
		if refused && o.login != nil {
			e.Message += "\nthe command used the login of the context " + o.loginContext + "; renew it with cmq login, or end it with cmq logout"
		}
	}
	return err
}

// Client returns a client for the admin address that signs with the operator's credentials, if there are any.
func (o *Operator) Client() (*adminapi.Client, error) {
	c, err := o.UnsignedClient()
	if err != nil {
		return nil, err
	}
	c.Credentials, err = o.credentials()
	return c, err
}

// NotAdminError returns the error for a response that is valid JSON, but cannot have come from the admin API.
func (o *Operator) NotAdminError() error { return &adminapi.NotAdminError{URL: o.Admin} }

// credentials returns the cluster secret or an operator key. Without either, requests stay unsigned.
func (o *Operator) credentials() (none adminapi.Credentials, err error) {
	if o.SecretFile != "" {
		ring, err := secret.Read(o.SecretFile)
		if err != nil {
			return none, exit.UsageError{Text: err.Error()}
		}
		return adminapi.Credentials{ID: adminapi.SecretID, Key: ring.Key(adminapi.SecretUse)}, nil
	}
	if l := o.login; l != nil {
		if err := l.check(o.loginContext); err != nil {
			return none, fmt.Errorf("%w\nto work without the login, give an operator key, or run: cmq logout", err)
		}
		return adminapi.Credentials{ID: l.SecretID, Key: []byte(l.SecretKey)}, nil
	}
	given := config.KeyLocation{ID: o.ID, Secret: o.Key, IDAt: "--operator-id", SecretAt: "--operator-key"}
	env := config.KeyLocation{ID: o.App.Env("CMQ_OPERATOR_ID"), Secret: o.App.Env("CMQ_OPERATOR_KEY"), IDAt: "CMQ_OPERATOR_ID", SecretAt: "CMQ_OPERATOR_KEY"}
	if text := config.MixedKeyWarning([]config.KeyLocation{given, env}); text != "" {
		return none, exit.UsageError{Text: text}
	}
	id, key := cmp.Or(given.ID, env.ID), cmp.Or(given.Secret, env.Secret)
	if (id == "") != (key == "") {
		return none, exit.Usagef("--operator-id and --operator-key (or CMQ_OPERATOR_ID and CMQ_OPERATOR_KEY) must be used together; give both or neither")
	}
	return adminapi.Credentials{ID: id, Key: []byte(key)}, nil
}

// OutageTimeout is how long requests are retried when a cluster that has responded before is unavailable, or reports that the
// change must wait.
const OutageTimeout = time.Minute

// Get calls an endpoint that reads. query may be nil. Commands that handle Ctrl-C themselves use it; the others use Fetch.
func Get[Response any](ctx context.Context, o *Operator, endpoint adminapi.Get[Response], query url.Values) (response Response, err error) {
	err = o.Call(func(c *adminapi.Client) error {
		response, err = endpoint.Call(ctx, c, query)
		return err
	})
	return response, err
}

// Post calls an endpoint that takes a request. Commands that handle Ctrl-C themselves use it; the others use Change.
func Post[Request, Response any](ctx context.Context, o *Operator, endpoint adminapi.Post[Request, Response], request *Request) (response Response, err error) {
	err = o.Call(func(c *adminapi.Client) error {
		response, err = endpoint.Call(ctx, c, request)
		return err
	})
	return response, err
}

// Fetch is Get with a context that Ctrl-C cancels.
func Fetch[Response any](cmd *cobra.Command, o *Operator, endpoint adminapi.Get[Response], query url.Values) (Response, error) {
	ctx, stop := interrupt.Context(cmd.Context())
	defer stop()
	return Get(ctx, o, endpoint, query)
}

// ErrChangeInterrupted is the error of Change if Ctrl-C arrives before the response.
var ErrChangeInterrupted = errors.New("interrupted; the change may still have been made, so check with the matching list command. If an account or user " +
	"was created and its key was not shown, create a key with: cmq key create")

// Change is Post with a context that Ctrl-C cancels.
func Change[Request, Response any](cmd *cobra.Command, o *Operator, endpoint adminapi.Post[Request, Response], request *Request) (Response, error) {
	ctx, stop := interrupt.Context(cmd.Context())
	defer stop()
	response, err := Post(ctx, o, endpoint, request)
	if err != nil && ctx.Err() != nil && adminapi.CodeOf(err) == "" {
		err = ErrChangeInterrupted
	}
	return response, err
}
