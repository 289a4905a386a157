package logincmd

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/iam/oidc"
)

// signInTimeout is enough for a second factor or a change of password.
const signInTimeout = 15 * time.Minute

var errTooLate = errors.New("the sign-in was not completed in time; run cmq login again")

// signIn returns the tokens of the person.
func (l *login) signIn(ctx context.Context, client *oidc.Client) (grant oidc.Grant, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, signInTimeout, errTooLate)
	defer cancel()
	var attempt oidc.Attempt
	d, err := client.Issuer.Discover(ctx)
	switch {
	case err != nil:
	case l.device || !l.browser && l.port == 0 && l.opener() == nil && d.DeviceAuthorization != "":
		grant, err = l.onAnotherDevice(ctx, client)
	default:
		attempt = oidc.NewAttempt()
		grant, err = l.inBrowser(ctx, client, attempt)
	}
	if err == nil {
		_, err = client.Verify(ctx, grant.IDToken, attempt)
	}
	switch refusal, refused := errors.AsType[*oidc.Refusal](err); {
	case errors.Is(context.Cause(ctx), errTooLate), errors.Is(err, oidc.ErrCodeExpired):
		return oidc.Grant{}, errTooLate
	case ctx.Err() != nil:
		return oidc.Grant{}, fmt.Errorf("nothing was saved: %w", ctx.Err())
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return oidc.Grant{}, exit.UnreachableError{Err: fmt.Errorf("%w\ngive the provider's CA certificate with --provider-ca FILE", err)}
	case errors.Is(err, oidc.ErrUnreachable):
		return oidc.Grant{}, exit.UnreachableError{Err: err}
	case refused && refusal.MayConcernSecret():
		return oidc.Grant{}, fmt.Errorf("%w\nif the provider requires a client secret, as Google does, an operator sets login_client_id and "+
			"login_client_secret_file in auth.issuers", err)
	}
	return grant, err
}

// opener returns the command that opens a URL in a browser, or nil if this session has no display.
func (l *login) opener() []string {
	switch env := l.app.Env; {
	case strings.TrimSpace(env("BROWSER")) != "":
		return strings.Fields(env("BROWSER"))
	case env("DISPLAY")+env("WAYLAND_DISPLAY") != "" && runtime.GOOS != "darwin":
		return []string{"xdg-open"}
	case env("SSH_CONNECTION") != "":
	case runtime.GOOS == "darwin":
		return []string{"open"}
	case runtime.GOOS == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}
	}
	return nil
}

// inBrowser runs the authorization code flow with a redirect to a loopback address (RFC 8252).
func (l *login) inBrowser(ctx context.Context, client *oidc.Client, attempt oidc.Attempt) (oidc.Grant, error) {
	listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", l.port))
	if err != nil {
		return oidc.Grant{}, fmt.Errorf("cannot wait for the browser: %w; use another --port, or --device", err)
	}
	defer listener.Close()
	redirect := "http://" + listener.Addr().String() + "/callback"
	address, err := client.SignInURL(ctx, attempt, redirect)
	if err != nil {
		return oidc.Grant{}, err
	}
	responses := make(chan url.Values, 1) // only the first response counts
	server := &http.Server{Handler: callback(attempt, responses), ReadHeaderTimeout: time.Minute}
	go server.Serve(listener) // it returns at Close
	defer server.Close()

	fmt.Fprintf(l.app.Stderr, "Sign in with a browser on this machine, at:\n\n  %s\n\n", address)
	if opener := l.opener(); opener != nil {
		browser := exec.Command(opener[0], append(opener[1:], address)...)
		if browser.Start() == nil { // otherwise the person opens the printed address
			go browser.Wait() // the browser may outlive this command
		}
	}
	select {
	case response := <-responses:
		return client.Redeem(ctx, attempt, redirect, response)
	case <-ctx.Done():
		return oidc.Grant{}, ctx.Err()
	}
}

// callback takes the provider's redirect. Any local program or web page can reach it, so a request with another state changes nothing.
func callback(attempt oidc.Attempt, responses chan<- url.Values) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		response := r.URL.Query()
		if r.URL.Path != "/callback" || !attempt.Began(response) {
			http.Error(w, "This page does not belong to the running cmq login. Open the address that the command has printed.", http.StatusBadRequest)
			return
		}
		text := "You have signed in. Close this page, and return to cmq login in your terminal.\n"
		if response.Has("error") {
			text = "The sign-in has failed. cmq login shows the reason in your terminal.\n"
		}
		w.Header().Set("Content-Length", fmt.Sprint(len(text)))
		fmt.Fprint(w, text)
		_ = http.NewResponseController(w).Flush() // before the server is closed; the browser may have gone
		select {
		case responses <- response:
		default:
		}
	}
}

// onAnotherDevice runs the device flow.
func (l *login) onAnotherDevice(ctx context.Context, client *oidc.Client) (oidc.Grant, error) {
	grant, err := client.StartDevice(ctx)
	if err != nil {
		return oidc.Grant{}, fmt.Errorf("%w\nto use a browser on this machine instead, add --browser", err)
	}
	fmt.Fprintf(l.app.Stderr, "Sign in with a browser on any device, at:\n\n  %s\n\nEnter or confirm the code: %s\n",
		output.OneLine(grant.URL, 2000), output.OneLine(grant.UserCode, 100))
	return client.AwaitDevice(ctx, grant)
}
