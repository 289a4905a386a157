package servercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/definitions"
)

// devTarget is the endpoint and the access key with which cmq dev calls the cluster that it has started. Contexts and variables such as
// CMQ_ENDPOINT have no effect on it, because they may name another cluster.
type devTarget struct {
	endpoint, secretID, secretKey string
	admin                         *adminapi.Client
}

func (d *devCluster) target(node *NodeOptions) devTarget {
	admin := &adminapi.Client{URL: localEndpoint(node.Listeners.Admin), Timeout: adminapi.DefaultTimeout}
	if node.Secret != nil {
		admin.Credentials = adminapi.Credentials{ID: adminapi.SecretID, Key: node.Secret.Keys(adminapi.SecretUse)[0]}
	}
	return devTarget{localEndpoint(node.Listeners.HTTP), d.conf.Auth.SecretID, d.conf.Auth.SecretKey, admin}
}

func (t devTarget) trustRules() *definitions.TrustRules {
	return &definitions.TrustRules{
		Call: func(request func(*adminapi.Client) error) error { return request(t.admin) },
		Account: func(context.Context) (string, error) {
			if t.admin.URL == "" {
				return "", errors.New("they need --admin-addr; give 127.0.0.1:0 instead of off, for a free port")
			}
			return api.FirstAccount, nil
		},
	}
}

func (t devTarget) client(opts ...client.Option) (*client.Client, error) {
	direct := httpclient.New(httpclient.Transport(httpclient.Options{IdleConnections: 16}), 0)
	silent := client.WithLogger(slog.New(slog.DiscardHandler)) // the command prints its own errors
	return client.New(t.endpoint, t.secretID, t.secretKey, append(opts, client.WithHTTPClient(direct), silent)...)
}

// localEndpoint returns the URL at which this process reaches its own HTTP listener. The advertised address is not suitable: for a wildcard
// address it contains the machine's name, which may not resolve, or may resolve to another machine. The result is empty if
// the listener is off.
func localEndpoint(l net.Listener) string {
	if l == nil {
		return ""
	}
	return "http://" + localAddress(l)
}

// localAddress returns the host and port at which this machine reaches a listener.
func localAddress(l net.Listener) string {
	host, port, _ := net.SplitHostPort(l.Addr().String()) // cannot fail for a TCP listener
	if net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

// readDefinitions reads and checks the files of --apply. It needs no cluster. The result is nil if there are no files.
func readDefinitions(ctx context.Context, a *app.App, files []string) (*definitions.Set, error) {
	if len(files) == 0 {
		return nil, nil
	}
	return definitions.Read(files, false, func(name string) ([]byte, error) { return a.ReadFileOrStdin(ctx, name, "Type the definitions") })
}

// applyDefinitions does the same as cmq apply --push-secrets, and writes each change to changes. It does nothing if want is nil.
func (d *devCluster) applyDefinitions(
	ctx context.Context, changes io.Writer, target devTarget, want *definitions.Set,
) error {
	if want == nil {
		return nil
	}
	c, err := target.client()
	if err != nil {
		return err
	}
	defer c.Close()
	plan, err := definitions.NewPlan(ctx, want, definitions.Config{
		OverwriteSecrets: true, Development: true, Trust: target.trustRules(),
		Client: c, NewDryRunClient: func() (*client.Client, error) { return target.client(client.WithDryRun()) },
		Command: d.app.CommandLine(), Stdout: changes, Stderr: d.app.Stderr,
	})
	if err != nil {
		return err
	}
	if err := plan.CheckFeasible(); err != nil || plan.Empty() {
		return err
	}
	if n := len(plan.Shortenings()); n > 0 && !d.yes {
		if err := d.app.ConfirmLoss(ctx, target.endpoint, fmt.Sprintf("delete %d", n)); err != nil {
			return err
		}
	}
	return plan.Apply(ctx)
}
