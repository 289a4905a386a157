//go:build soak

package browser

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// untilURL starts a command, and returns the first URL that it prints on a line of its own. wait returns the rest of its output.
func untilURL(t *testing.T, cmd *exec.Cmd) (address string, wait func() string) {
	pipe, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context has killed it
	output := bufio.NewReader(pipe)
	for !strings.HasPrefix(address, "http://") {
		line, err := output.ReadString('\n')
		t.Log(line)
		must(t, err)
		address = strings.TrimSpace(line)
	}
	return address, func() string {
		rest, err := io.ReadAll(output)
		t.Logf("%s", rest)
		must(t, err)
		must(t, cmd.Wait())
		return string(rest)
	}
}

// startProvider installs and starts npm's oidc-provider, and returns the setting auth.issuers for it. groupsIn is id_token
// or userinfo.
func startProvider(t *testing.T, console, groupsIn string) string {
	const secret = "a secret+with/signs"
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata/provider")))
	must(t, os.WriteFile(filepath.Join(dir, "secret"), []byte(secret), 0o600))
	install := exec.CommandContext(t.Context(), "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline")
	install.Dir, install.Stdout, install.Stderr = dir, t.Output(), t.Output()
	must(t, install.Run())
	script, redirect := filepath.Join(dir, "provider.js"), console+"sso/corp/callback"
	issuer, _ := untilURL(t, exec.CommandContext(t.Context(), "node", script, redirect, secret, groupsIn))
	return fmt.Sprintf(`{name: corp, url: %q, client_id: cmq-console, client_secret_file: %q, login_client_id: cmq-login, scopes: [email, groups], `+
		`name_claim: email, console_url: %q}`, issuer, filepath.Join(dir, "secret"), console)
}

// atProvider signs in on the provider's pages, and gives consent.
func (b *tab) atProvider(person string) {
	b.t.Helper()
	b.fill("login", person)
	b.fill("password", "any")
	b.follow(matching("button[type=submit]"))
	b.awaitText("Authorize")
	b.follow(matching("button[type=submit]"))
}

type nodeAddresses struct{ HTTP, Admin string }

// startWithProvider starts three nodes behind a proxy that adds a path and sends each request to another node.
func startWithProvider(t *testing.T, groupsIn string) (c *cluster, nodes []nodeAddresses, public string) {
	proxy := httptest.NewUnstartedServer(nil)
	t.Cleanup(proxy.Close)
	public = "http://" + proxy.Listener.Addr().String() + "/tools"
	c = startWith(t, []string{"CMQ_AUTH_ISSUERS=" + startProvider(t, public+"/console/", groupsIn)}, "--nodes", "3")
	c.read(filepath.Join(c.dir, "data", "ports.json"), &nodes)
	var turn atomic.Int64
	proxy.Config.Handler = http.StripPrefix("/tools", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: nodes[int(turn.Add(1))%len(nodes)].HTTP})
	}})
	proxy.Start()
	return c, nodes, public
}

func TestSingleSignOn(t *testing.T) {
	c, _, public := startWithProvider(t, "id_token")
	c.shell(`cmq queue create orders; cmq user create payments; cmq user grant payments producer; cmq user create lead; cmq user grant lead account-admin
		cmq trust add lead --issuer corp --audience cmq-console --claim groups=leads
		cmq trust add payments --issuer corp --audience cmq-login --claim groups=payments
		for client in cmq-console cmq-login; do cmq trust add --operator --issuer corp --audience $client --claim groups=platform; done`)
	signIn := func(person string) *tab {
		b := openTab(c)
		b.open(public + "/console/queues")
		b.screenshots("sso-sign-in")
		b.press("Sign in with corp")
		b.atProvider(person)
		return b
	}

	ada := signIn("ada")
	ada.awaitText("no trust rule gives you access")
	ada.screenshots("sso-no-role")
	grace := signIn("grace")
	grace.awaitText("Choose a role")
	grace.screenshots("sso-choose")
	grace.follow(matching(`button[value$="/lead"]`))
	grace.awaitText("grace@example.com")
	grace.open(public + "/console/access/trust")
	grace.fill("user", "payments")
	grace.fill("audience", "cmq-console")
	grace.fill("claims", "groups=payments")
	grace.press("Add rule")
	grace.awaitText("Done.")
	grace.press("Cluster")
	grace.press("Sign in with corp")
	grace.awaitText("All nodes are reachable (3).")
	grace.open(public + "/console/access/trust")
	grace.screenshots("trust-rules")

	ada.press("Sign in with corp")
	ada.awaitText("ada@example.com")
	ada.awaitText("orders")
	ada.press("Sign out")
	ada.screenshots("sso-signed-out")
	ada.press("Sign out of corp")
	ada.follow(matching("button[name=logout]"))
	ada.open(public + "/console/queues")
	ada.press("Sign in with corp")
	ada.follow(matching(`a[href$="/abort"]`)) // the provider asks for the password again
	ada.awaitText("access_denied")
	ada.screenshots("sso-denied")

	const own = "unset CMQ_ENDPOINT CMQ_ADMIN CMQ_SECRET_ID CMQ_SECRET_KEY; "
	login := func(flags ...string) (*tab, func() string) {
		cmd := exec.CommandContext(t.Context(), binary, append([]string{"login"}, flags...)...)
		cmd.Env = []string{"HOME=" + c.dir}
		address, wait := untilURL(t, cmd)
		b := openTab(c)
		b.open(address)
		return b, wait
	}
	b, wait := login("--browser", "--endpoint", c.address)
	b.atProvider("ada")
	b.awaitText("return to cmq login")
	b.screenshot("login-done")
	wait()
	c.requireOutput(own+"cmq send orders hello; cmq context list", "ada@example.com as payments")
	c.requireOutput(own+"cmq logout; ! cmq send orders hello", "you have logged out")

	b, wait = login("--role", "payments", "--role", "operators", "--admin", c.admin) // there is no display, so it uses the device flow
	b.awaitText("Confirm Device")
	b.follow(matching("button[autofocus]"))
	b.atProvider("grace")
	wait()
	c.requireOutput(own+"cmq send orders hello; cmq account create team; cmq audit list --only changes", "grace@example.com")
}
