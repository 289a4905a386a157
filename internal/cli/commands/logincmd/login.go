package logincmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/cli/localfile"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/iam/oidc"
	"github.com/opencmq/cmq/internal/iam/roles"
)

// login is one run of cmq login.
type login struct {
	app *app.App

	provider, providerCA, admin string
	roles                       []string
	device, browser             bool
	port                        uint16
	lifetime                    time.Duration

	name  string           // of the context
	saved app.SavedContext // what will be saved under name
}

// Login builds cmq login.
func Login(a *app.App) *cobra.Command {
	l := &login{app: a, lifetime: roles.MaxDuration}
	cmd := &cobra.Command{
		Use: "login [CONTEXT]", Short: "log in through your identity provider, and save temporary credentials as a context", Args: cmdline.MaxArgs("CONTEXT"),
		Long: "Signs you in at the cluster's identity provider, and saves temporary credentials for one of your roles in a context, which becomes\n" +
			"the current one. By default the context is named after the endpoint. Later, cmq login without flags renews the same roles.\n\n" +
			"A context can hold two roles: one of an account, and the role named operators, which operator commands use. On a machine without a\n" +
			"display, the command prints a code to enter on another device. The variable BROWSER names the program that opens the\n" +
			"provider's page.",
		Example: "  cmq login --endpoint https://cmq.example.com\n" +
			"  cmq login prod --endpoint https://cmq.example.com --role orders --role operators --admin http://cmq-1.internal:7673",
		Annotations: map[string]string{app.IgnoresLogin: "true"},
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := interrupt.Context(cmd.Context())
			defer stop()
			return l.run(ctx, strings.Join(args, ""))
		},
	}
	a.EndpointFlags(cmd)
	f := cmd.Flags()
	f.StringArrayVar(&l.roles, "role", nil, "role to take, as NAME, ACCOUNT/NAME or an ARN; repeat the flag to add the role operators")
	f.StringVar(&l.admin, "admin", "", "admin address to save for operator commands")
	f.StringVar(&l.provider, "provider", "", "name of the identity provider, if the cluster has several")
	f.StringVar(&l.providerCA, "provider-ca", "", "file with the CA certificates to trust for the identity provider; default: the system's")
	f.BoolVar(&l.device, "device", false, "sign in on another device, even if this machine has a display")
	f.BoolVar(&l.browser, "browser", false, "sign in with a browser on this machine, even if it has no display")
	f.Uint16Var(&l.port, "port", 0, "port of the redirect URI http://127.0.0.1:PORT/callback, for a provider that needs a fixed one; default: any")
	f.Var((*flagvalue.Duration)(&l.lifetime), "duration", "how long the credentials last, from 15m to 12h")
	return cmd
}

func (l *login) run(ctx context.Context, name string) error {
	if err := cmp.Or(l.checkFlags(), l.selectContext(name)); err != nil {
		return err
	}
	cluster, err := connect(&l.saved)
	if err != nil {
		return err
	}
	client, err := l.findProvider(ctx, cluster)
	if err != nil {
		return err
	}
	grant, err := l.signIn(ctx, client)
	if err != nil {
		return err
	}
	identity := sqsclient.Identity(grant)
	offer, err := cluster.RolesFor(ctx, identity)
	if err != nil {
		return err
	}
	person := output.OneLine(offer.Subject, 200)
	chosen, err := l.chooseRoles(ctx, person, offer.Roles)
	if err != nil && offer.Advice != "" {
		return fmt.Errorf("%w\n%s", err, output.OneLine(offer.Advice, 1000))
	}
	if err != nil {
		return err
	}
	var granted []*app.Login
	for _, role := range chosen {
		key, err := cluster.AssumeRole(ctx, identity, role.Arn, "cmq-login", l.lifetime)
		if err != nil {
			return err
		}
		granted = append(granted, &app.Login{RoleARN: role.Arn, Person: person, SecretID: key.KeyID, SecretKey: key.Secret, Expires: key.Expiration})
	}
	return l.save(granted)
}

func (l *login) checkFlags() error {
	switch _, invalid := adminapi.ParseURL(l.admin); {
	case l.admin != "" && invalid != nil:
		return exit.Usagef("--admin: %v", invalid)
	case l.device && (l.browser || l.port != 0):
		return exit.Usagef("--device cannot be used with --browser or --port")
	case l.lifetime < roles.MinDuration || l.lifetime > roles.MaxDuration:
		l.app.IfRefused("--duration must be between 15m and 12h")
	}
	return nil
}

// selectContext sets l.name and l.saved. What the flags and variables do not give comes from the named context, or else from the current one.
func (l *login) selectContext(name string) error {
	a, t := l.app, &l.app.Target
	all, _, err := a.LoadContexts()
	if err != nil {
		return err
	}
	endpoint := strings.Join(t.Endpoints, ",")
	if _, exists := all.Contexts[name]; !exists {
		endpoint = cmp.Or(endpoint, a.Env("CMQ_ENDPOINT"))
	}
	source := cmp.Or(name, a.Env("CMQ_CONTEXT"), all.Current)
	base := all.Contexts[source]
	endpoint = cmp.Or(endpoint, base.Endpoint)
	if endpoint == "" {
		return exit.Usagef("no endpoint: give --endpoint https://HOST:PORT, or set CMQ_ENDPOINT")
	}
	if name == "" && base.Endpoint == endpoint && base.HasLogin() {
		name = source
	}
	if first, err := url.Parse(strings.Split(endpoint, ",")[0]); err == nil {
		name = cmp.Or(name, first.Host)
	}
	old, exists := all.Contexts[name]
	switch {
	case exists && !old.HasLogin():
		return exit.Usagef("the context %s has its own credentials, which a login would replace; choose another name with: cmq login CONTEXT", name)
	case old.Endpoint == endpoint:
		l.saved = old
	case base.Endpoint == endpoint:
		l.saved = app.SavedContext{CAFile: base.CAFile, CertFile: base.CertFile, KeyFile: base.KeyFile}
	}
	s := &l.saved
	l.name, s.Endpoint, s.Admin, s.Provider = name, endpoint, cmp.Or(l.admin, s.Admin), cmp.Or(l.provider, s.Provider)
	s.ProviderCAFile = localfile.AbsolutePath(cmp.Or(l.providerCA, s.ProviderCAFile))
	s.CAFile = localfile.AbsolutePath(cmp.Or(t.CA, a.Env("CMQ_SERVER_CA"), s.CAFile))
	s.CertFile = localfile.AbsolutePath(cmp.Or(t.Cert, a.Env("CMQ_CLIENT_CERT"), s.CertFile))
	s.KeyFile = localfile.AbsolutePath(cmp.Or(t.CertKey, a.Env("CMQ_CLIENT_KEY"), s.KeyFile))
	return nil
}

// connect returns a client that does not sign. It refuses endpoints to which a token must not be sent.
func connect(s *app.SavedContext) (*sqsclient.Client, error) {
	t := connection.Target{Endpoints: strings.Split(strings.ReplaceAll(s.Endpoint, " ", ""), ","), CA: s.CAFile, Cert: s.CertFile, CertKey: s.KeyFile}
	_, endpoints := t.ByProtocol()
	for _, endpoint := range endpoints {
		if err := oidc.CheckURL(endpoint); err != nil {
			return nil, exit.Usagef("the endpoint %v", err)
		}
	}
	return app.NewAWSClient(&t, sqsclient.Config{}, func(private *tls.Config) *http.Transport {
		return httpclient.Transport(httpclient.Options{Proxy: true, TLS: private})
	})
}

// findProvider asks the cluster where its people sign in.
func (l *login) findProvider(ctx context.Context, cluster *sqsclient.Client) (*oidc.Client, error) {
	providers, err := cluster.IdentityProviders(ctx)
	if refusal, ok := errors.AsType[*sqsclient.Error](err); err != nil && !sqsclient.IsTemporary(err) && (!ok || refusal.Code != "AccessDenied") {
		return nil, fmt.Errorf("%w\nsingle sign-on needs the HTTP endpoint of cmq", err)
	}
	if err != nil {
		return nil, err
	}
	if len(providers) == 0 {
		return nil, errors.New("this cluster has no identity provider for cmq login; an operator adds an issuer to the setting auth.issuers, " +
			"with login_client_id, or with a client_id that has no secret")
	}
	var names []string
	for _, p := range providers {
		names = append(names, p.Name)
	}
	i := slices.Index(names, l.saved.Provider)
	if len(providers) == 1 && l.provider == "" {
		i = 0
	}
	if i < 0 {
		return nil, exit.Usagef("choose an identity provider with --provider; the cluster has: %s", output.OneLine(strings.Join(names, ", "), 500))
	}
	p := providers[i]
	config := oidc.Config{Name: p.Name, URL: p.URL, ClientID: p.ClientID, Scopes: p.Scopes, CAFile: l.saved.ProviderCAFile}
	if err := config.Check(); err != nil {
		return nil, fmt.Errorf("the cluster's identity provider cannot be used: %w", err)
	}
	l.saved.Provider = p.Name
	return &oidc.Client{Issuer: oidc.New([]oidc.Config{config}, clock.Real()).All()[0], ID: p.ClientID, Secret: p.ClientSecret}, nil
}

// save stores the new keys in the context, and makes it the current one.
func (l *login) save(granted []*app.Login) error {
	type printed struct {
		Context string    `json:"context"`
		Person  string    `json:"person"`
		RoleARN string    `json:"roleArn"`
		Expires time.Time `json:"expires"`
	}
	var result []printed
	var lines []string
	for _, g := range granted {
		if g.RoleARN == api.OperatorRoleARN {
			l.saved.OperatorLogin = g
		} else {
			l.saved.Login = g
		}
		result = append(result, printed{l.name, g.Person, g.RoleARN, g.Expires})
		lines = append(lines, fmt.Sprintf("logged in as %s with the role %s, until %s", g.Person, g.RoleARN, g.Expires.Local().Format(time.DateTime)))
	}
	all, _, err := l.app.LoadContexts() // again, because the sign-in may have taken minutes
	if err != nil {
		return err
	}
	all.Contexts[l.name], all.Current = l.saved, l.name
	if err := l.app.SaveContexts(all); err != nil {
		return err
	}
	return l.app.PrintResult(result, append(lines, "saved as the context "+l.name+", and "+l.app.ActivationText(l.name, l.saved))...)
}
