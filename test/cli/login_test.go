//go:build integration

package cli_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/iam/oidc/oidctest"
)

// person runs commands in one home directory. As their standard error, it opens the sign-in page that cmq login prints.
type person struct {
	t       *testing.T
	environ []string
	admin   string // the default admin address
	typed   string // if not empty, standard input is a terminal

	errs    bytes.Buffer
	browser sync.WaitGroup
}

var signInPage = regexp.MustCompile(`http\S+/authorize\S+`)

func (p *person) Write(text []byte) (int, error) {
	if page, err := url.Parse(string(signInPage.Find(text))); err == nil && page.Host != "" {
		p.browser.Go(func() {
			p.visit(page.Query().Get("redirect_uri")+"?code=1&state=other", http.StatusBadRequest)
			p.visit(page.String(), http.StatusOK)
		})
	}
	return p.errs.Write(text)
}

func (p *person) visit(address string, want int) {
	answer, err := http.Get(address)
	if assert.NoError(p.t, err) {
		defer answer.Body.Close()
		_, err = io.ReadAll(answer.Body)
		assert.NoError(p.t, err)
		assert.Equal(p.t, want, answer.StatusCode)
	}
}

func (p *person) run(code int, line string, want ...string) string {
	p.t.Helper()
	var out bytes.Buffer
	p.errs.Reset()
	a := &app.App{Stdin: strings.NewReader(p.typed), Interactive: p.typed != "", Stdout: &out, Stderr: p, Environ: p.environ, AdminAddr: p.admin}
	got := cli.Run(p.t.Context(), a, cli.StartNode, strings.Fields(line))
	p.browser.Wait()
	require.Equal(p.t, code, got, "%s: %s", line, &p.errs)
	for _, text := range want {
		require.Contains(p.t, out.String()+p.errs.String(), text, line)
	}
	return out.String()
}

// changeContext edits the person's current context.
func (p *person) changeContext(change func(*app.SavedContext)) {
	a := &app.App{Environ: p.environ}
	all, _, err := a.LoadContexts()
	require.NoError(p.t, err)
	c := all.Contexts[all.Current]
	change(&c)
	all.Contexts[all.Current] = c
	require.NoError(p.t, a.SaveContexts(all))
}

// withProvider runs cmq dev with a provider, in which the groups senders, leads and ops each have a role.
func withProvider(t *testing.T, secret string, use func(at servercmd.NodeAddrs, p *oidctest.Provider)) {
	provider, dir := oidctest.StartProvider(t, secret), filepath.Join(t.TempDir(), "d")
	config := provider.Config("corp")
	if secret != "" {
		config.ClientID, config.LoginClientID = "console", oidctest.ClientID
		config.LoginClientSecretFile = filepath.Join(t.TempDir(), "secret")
		require.NoError(t, os.WriteFile(config.LoginClientSecretFile, []byte(secret), 0o600))
	}
	issuers, err := json.Marshal(config)
	require.NoError(t, err)
	withDevEnviron(t, []string{"CMQ_AUTH_ISSUERS=" + string(issuers)}, dir, func(at servercmd.NodeAddrs, _ *devRun) {
		operator := &person{t: t, environ: []string{"CMQ_ADMIN=" + at.Admin}}
		for user, policy := range map[string]string{"sender": "producer", "lead": "account-admin"} {
			operator.run(exit.OK, "user create "+user)
			operator.run(exit.OK, "user grant "+user+" "+policy)
		}
		for role, group := range map[string]string{"sender": "senders", "lead": "leads", "--operator": "ops"} {
			operator.run(exit.OK, fmt.Sprintf("trust add %s --issuer corp --audience %s --claim groups=%s", role, oidctest.ClientID, group))
		}
		use(at, provider)
	})
}

func TestLogin(t *testing.T) {
	t.Parallel()
	withProvider(t, "", func(at servercmd.NodeAddrs, provider *oidctest.Provider) {
		unused := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a command used the default admin address") }))
		defer unused.Close()
		ada := &person{t: t, environ: []string{"HOME=" + t.TempDir()}, admin: unused.URL}
		inGroups := func(groups ...string) {
			provider.SignInAs(map[string]any{"sub": "17", "email": "ada@example.com", "groups": groups})
		}
		login := "login --browser --endpoint http://" + at.HTTP
		ada.run(exit.Usage, "login", "no endpoint")
		ada.run(exit.Usage, "login --endpoint http://"+strings.Replace(at.HTTP, "127.0.0.1", "0.0.0.0", 1), "must begin with https://")
		foreign := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"Response":{}}`) }))
		defer foreign.Close()
		ada.run(exit.Failure, "login --endpoint "+foreign.URL, "needs the HTTP endpoint of cmq")
		ada.run(exit.Usage, login+" --provider other", "the cluster has: corp")
		ada.run(exit.Failure, login, "access_denied")
		inGroups("guests")
		ada.run(exit.Failure, login, "signed in as ada@example.com, but no trust rule gives you a role")
		provider.SignInAs(map[string]any{"sub": "17", "groups": "ops", "nonce": "other"})
		ada.run(exit.Failure, login, "claim nonce")
		inGroups("senders", "leads", "ops")
		ada.run(exit.Usage, login, "choose with --role", "/lead", "/sender", "operators")
		ada.run(exit.Failure, login+" --role root", "your roles are")
		ada.run(exit.Usage, login+" --role lead --role sender", "one role of an account")
		ada.run(exit.Usage, "logout", "has no login")

		ada.typed = "9\n1\n"
		ada.run(exit.OK, login, "logged in as ada@example.com", ":role/lead", "saved as the context "+at.HTTP)
		ada.typed = ""
		ada.run(exit.OK, "queue create orders")
		ada.run(exit.OK, "user list", "sender")
		ada.run(exit.OK, "export", "orders")

		ada.run(exit.OK, "login --browser --role sender --role operators --admin "+at.Admin, api.OperatorRoleARN)
		ada.run(exit.OK, "send orders x")
		ada.run(exit.Failure, "queue create other")
		ada.run(exit.OK, "export", "leads")
		ada.run(exit.OK, "account create team")
		ada.run(exit.OK, "account list --context "+at.HTTP, "team")
		ada.run(exit.OK, "audit list --only changes", "ada@example.com")
		ada.run(exit.OK, "context list", "ada@example.com as sender until")
		other := httptest.NewServer(http.NotFoundHandler())
		other.Close()
		elsewhere := &person{t: t, environ: []string{ada.environ[0], "CMQ_ENDPOINT=" + other.URL}, admin: other.URL}
		elsewhere.run(exit.Unreachable, "account list", other.URL)
		elsewhere.run(exit.OK, "account list --context "+at.HTTP, "team")

		ada.changeContext(func(c *app.SavedContext) { c.Login.Expires, c.OperatorLogin.Expires = time.Now(), time.Now() })
		for _, line := range []string{"send orders x", "node list", "user list"} {
			ada.run(exit.Failure, line, "expired at", "cmq login "+at.HTTP)
		}
		ada.run(exit.OK, "login", "ABCD-EFGH", ":role/sender", api.OperatorRoleARN) // without a display, it uses the device flow
		ada.run(exit.OK, "send orders x")

		var copied app.SavedContext
		ada.changeContext(func(c *app.SavedContext) { copied, c.Endpoint = *c, "http://0.0.0.0:1" })
		ada.run(exit.Usage, "logout", "must begin with https://")
		ada.run(exit.OK, "logout --local")
		ada.changeContext(func(c *app.SavedContext) { *c = copied })
		ada.run(exit.OK, "account list")
		ada.run(exit.OK, "logout")
		saved, err := os.ReadFile(filepath.Join(strings.TrimPrefix(ada.environ[0], "HOME="), ".config/cmq/contexts.json"))
		require.NoError(t, err)
		require.NotContains(t, string(saved), copied.Login.SecretKey)
		ada.run(exit.Failure, "send orders x", "you have logged out")
		ada.changeContext(func(c *app.SavedContext) { *c = copied })
		ada.run(exit.Failure, "send orders x", "also end with their trust rule and with cmq logout")
		ada.run(exit.Failure, "account list --admin "+at.Admin, "the signature is wrong")
		ada.run(exit.OK, "logout")
		ada.run(exit.OK, "context add own --endpoint http://"+at.HTTP+" --secret-id a --secret-key b")
		ada.run(exit.Usage, "login own", "has its own credentials")

		token := filepath.Join(t.TempDir(), "token")
		require.NoError(t, os.WriteFile(token, []byte(provider.Sign(map[string]any{"sub": "job", "aud": oidctest.ClientID, "groups": "leads"})), 0o600))
		job := &person{t: t, environ: []string{
			"CMQ_ENDPOINT=http://" + at.HTTP + ",tcp://" + at.TCP, "AWS_WEB_IDENTITY_TOKEN_FILE=" + token, "AWS_ROLE_ARN=" + api.RoleARN("000000000001", "lead"),
		}, admin: unused.URL}
		job.run(exit.OK, "receive orders --delete", "x")
		job.run(exit.OK, "user list", "sender")
		job.run(exit.Failure, "send orders x --role-arn "+api.RoleARN("000000000001", "sender"), "was not accepted for the role", "AccessDenied")
	})
}

func TestLoginWithASecretAndOmittedClaims(t *testing.T) {
	t.Parallel()
	withProvider(t, "desktop secret", func(at servercmd.NodeAddrs, provider *oidctest.Provider) {
		ada := &person{t: t, environ: []string{"HOME=" + t.TempDir()}, admin: at.Admin}
		login := "login --browser --endpoint http://" + at.HTTP
		provider.Imitate(oidctest.Quirks{OnlyInUserInfo: []string{"groups"}})
		provider.SignInAs(map[string]any{"sub": "17", "groups": "leads"})
		ada.run(exit.OK, login, ":role/lead")
		ada.run(exit.OK, "trust add sender --issuer corp --claim email=*@example.com --audience "+oidctest.ClientID)

		entra := map[string]any{"sub": "17", "email": "ada@example.com", "_claim_names": map[string]string{"groups": "src1"}}
		provider.SignInAs(entra)
		ada.run(exit.Failure, login, "assigned to the application", "add the optional claim xms_edov")
		for verified, code := range map[bool]int{false: exit.Failure, true: exit.OK} {
			provider.SignInAs(map[string]any{"sub": "17", "email": "ada@example.com", "xms_edov": verified})
			ada.run(code, login)
		}
	})
}
