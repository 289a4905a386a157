package console

import (
	"cmp"
	"context"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/iam/oidc"
	"github.com/opencmq/cmq/internal/iam/roles"
)

// Single sign-on ends in an ordinary session, whose cookie names a temporary key:
//
//	GET  sso/ISSUER            sets the attempt's cookie, and sends the browser to the issuer
//	GET  sso/ISSUER/callback   redeems the code; with several roles, it shows a form that carries the tokens
//	POST sso/ISSUER/callback   takes that form
//
// Nodes keep no state, so each step may reach another node. The attempt's cookie needs no signature: its owner could get any value by
// beginning another attempt. Each issuer has its own callback, so that one issuer never receives the code of another.

const (
	attemptCookie   = "sign-in"
	attemptLifetime = 15 * time.Minute // enough for a second factor or a change of password
	maxNextBytes    = 1000             // keeps the attempt's cookie below the 4 KiB of browsers

	// Anyone can make a node redeem a code, so the rate per second is limited. The burst covers a department that arrives at once.
	redeemRate, redeemBurst = 20, 200

	// hintCookie has the issuer and the ID token of the last sign-in, for the provider's sign-out; see oidc.NewConsoleAttempt.
	hintCookie       = "sign-out"
	hintAfterSignOut = 5 * time.Minute
	maxHintBytes     = 2800 // with the address of the next page; by default, nginx refuses response headers above 4 KiB

	signInAction, signOutAction = "ConsoleSignIn", "ConsoleSignOut" // in the audit log
)

// providerLink leads to a page of an identity provider.
type providerLink struct {
	Name string
	URL  template.URL
}

// providers returns the issuers at which people can sign in to the console.
func (c *Console) providers() []*oidc.Issuer {
	return slices.DeleteFunc(slices.Clone(c.config.Roles.Issuers.All()), func(i *oidc.Issuer) bool { return i.ClientID == "" })
}

// SignInLinks begin single sign-on. With a console_url they lead there first, because the cookie must be set for the callback's host.
func (v *pageRequest) SignInLinks(form *signInForm) (links []providerLink) {
	operator := ""
	if form.Operator {
		operator = "1"
	}
	for _, i := range v.providers() {
		root := strings.TrimSuffix(cmp.Or(i.ConsoleURL, v.Up), "/")
		links = append(links, providerLink{i.Name, link(root+"/sso/"+url.PathEscape(i.Name), "next", form.Next, "operator", operator)})
	}
	return links
}

// signOutLinks lead to the providers' own sign-out. A redirect would end the person's other applications without asking.
// hint is a value of hintCookie, and may be empty.
func (v *pageRequest) signOutLinks(hint string) (links []providerLink) {
	tokens, _ := url.ParseQuery(hint) // a damaged cookie has no token
	for _, i := range v.providers() {
		client := oidc.Client{Issuer: i, ID: i.ClientID}
		if address := client.SignOutURL(v.r.Context(), tokens.Get(i.Name)); address != "" {
			links = append(links, providerLink{i.Name, template.URL(address)}) // safe: it has passed oidc.CheckURL
		}
	}
	return links
}

// singleSignOn is one request of a sign-in through a provider.
type singleSignOn struct {
	*pageRequest
	provider oidc.Client
	attempt  oidc.Attempt
	hint     string     // the value for hintCookie; empty if the ID token could be exchanged for credentials
	form     signInForm // what the user has asked for
}

// withProvider guards the steps of single sign-on. The pages have no refresh, and their URL, which may have a code, is never repeated.
func withProvider(step func(*singleSignOn)) func(*pageRequest) {
	return func(v *pageRequest) {
		issuer := v.config.Roles.Issuers.Named(v.r.PathValue("issuer"))
		if issuer == nil || issuer.ClientID == "" {
			v.showFailure(http.StatusNotFound, "error.noPage", nil)
			return
		}
		if !v.readForm() {
			return
		}
		v.Live, v.Here, v.r.URL.RawQuery = false, "sign-in", ""
		s := &singleSignOn{pageRequest: v, provider: oidc.Client{Issuer: issuer, ID: issuer.ClientID}}
		switch {
		case !v.provenTLS() && !v.client().Addr().Unmap().IsLoopback():
			s.fail(http.StatusForbidden, "sso.plaintext", nil)
		case v.config.Quotas.TakeUnsigned(v.client().Addr()) != nil:
			s.fail(http.StatusTooManyRequests, "sso.busy", nil)
		case v.starting():
			s.fail(http.StatusServiceUnavailable, "signin.starting", nil)
		default:
			step(s)
		}
	}
}

// callbackURL is the redirect URI that is registered at the provider.
func (s *singleSignOn) callbackURL() string {
	root := "http://" + s.r.Host + s.config.Path
	if s.usesTLS() {
		root = "https://" + s.r.Host + s.config.Path
	}
	return strings.TrimSuffix(cmp.Or(s.provider.Issuer.ConsoleURL, root), "/") + "/sso/" + url.PathEscape(s.provider.Issuer.Name) + "/callback"
}

func (s *singleSignOn) begin() {
	s.attempt = oidc.NewConsoleAttempt()
	s.form = signInForm{Next: s.r.FormValue("next"), Operator: s.formValue("operator") != ""}
	if len(s.form.Next) > maxNextBytes {
		s.form.Next = ""
	}
	address, err := s.provider.SignInURL(s.r.Context(), s.attempt, s.callbackURL())
	if err != nil {
		s.refuse(err)
		return
	}
	saved := queryOf("attempt", s.attempt, "issuer", s.provider.Issuer.Name, "next", s.form.Next, "operator", s.form.Operator)
	s.setCookie(attemptCookie, saved.Encode(), attemptLifetime)
	http.Redirect(s.w, s.r, address, http.StatusSeeOther)
}

// resume reads the attempt's cookie. The attempt stays empty if this browser has begun none at this issuer.
func (s *singleSignOn) resume() {
	saved, _ := url.ParseQuery(s.readCookie(attemptCookie)) // a damaged cookie has no attempt
	if saved.Get("issuer") == s.provider.Issuer.Name {
		s.attempt, s.form = oidc.Attempt(saved.Get("attempt")), signInForm{Next: saved.Get("next"), Operator: saved.Get("operator") == "true"}
	}
}

func (s *singleSignOn) callback() {
	s.resume()
	if !s.attempt.Began(s.r.Form) {
		s.fail(http.StatusBadRequest, "sso.stale", nil)
		return
	}
	if !s.redemptions.Allow() {
		s.fail(http.StatusTooManyRequests, "sso.busy", nil)
		return
	}
	grant, err := s.redeem(s.r.Context())
	if err != nil {
		s.refuse(err)
		return
	}
	s.finish(grant, "")
}

func (s *singleSignOn) redeem(ctx context.Context) (grant oidc.Grant, err error) {
	s.provider.Secret, err = s.provider.Issuer.ClientSecret()
	if err != nil {
		return grant, errors.Join(oidc.ErrUnreachable, err)
	}
	return s.provider.Redeem(ctx, s.attempt, s.callbackURL(), s.r.Form)
}

func (s *singleSignOn) choose() {
	s.resume()
	if s.attempt == "" {
		s.fail(http.StatusBadRequest, "sso.stale", nil)
		return
	}
	s.finish(oidc.Grant{IDToken: s.formValue("token"), AccessToken: s.formValue("access")}, s.formValue("role"))
}

// roleChoice is the page on which a person with several roles chooses one.
type roleChoice struct {
	oidc.Grant
	Person string
	Roles  []offeredRole
}

type offeredRole struct {
	Value, Name string
	Account     string // its name; empty for the operator's role
}

// finish begins a session with the chosen role, or with the person's only role. Otherwise it offers the choice.
func (s *singleSignOn) finish(grant oidc.Grant, chosen string) {
	token, err := s.provider.Verify(s.r.Context(), grant.IDToken, s.attempt)
	if err != nil {
		s.refuse(err)
		return
	}
	s.config.Roles.AddUserInfo(s.r.Context(), token, grant.AccessToken)
	if s.attempt.ConsoleOnly() {
		s.hint = url.Values{s.provider.Issuer.Name: {grant.IDToken}}.Encode()
	}
	if account, name, found := strings.Cut(chosen, "/"); found {
		s.assume(token, roles.Role{Account: account, Name: name})
		return
	}
	offered := s.config.Roles.Matching(token, s.request())
	s.form.Details = s.config.Roles.Advice(token)
	switch {
	case len(offered) == 0:
		s.form.SignOuts = s.signOutLinks(s.hint) // the person may have used the wrong identity
		s.fail(http.StatusForbidden, "sso.noRole", nil, token.Name)
	case s.form.Operator && !slices.Contains(offered, roles.Operators):
		s.fail(http.StatusForbidden, "sso.notOperator", nil, token.Name)
	case s.form.Operator:
		s.assume(token, roles.Operators)
	case len(offered) == 1:
		s.assume(token, offered[0])
	default:
		page := &roleChoice{Person: token.Name, Grant: grant}
		for _, role := range offered {
			offer := offeredRole{Value: role.Account + "/" + role.Name, Name: role.Name}
			if role != roles.Operators {
				offer.Account = cmp.Or(s.config.Roles.Keys.AccountName(role.Account), role.Account)
			}
			page.Roles = append(page.Roles, offer)
		}
		s.render(http.StatusOK, "choose-role", s.t("sso.choose"), page)
	}
}

func (s *singleSignOn) assume(token *oidc.Token, role roles.Role) {
	request := s.request()
	request.Role = role
	key, err := s.config.Roles.AssumeWithToken(token, request)
	switch {
	case errors.Is(err, roles.ErrDenied):
		s.fail(http.StatusForbidden, "sso.noRole", nil, token.Name)
	case err != nil:
		s.fail(http.StatusServiceUnavailable, "signin.starting", nil)
	default:
		s.setCookie(attemptCookie, "", 0)
		if len(s.hint)+len(s.form.Next) > maxHintBytes {
			s.hint = ""
		}
		s.setCookie(hintCookie, s.hint, sessionLifetime)
		s.beginSession(key, s.form.Next)
	}
}

func (s *singleSignOn) request() roles.Request {
	return roles.Request{Duration: sessionLifetime, From: s.client().Addr(), Action: signInAction}
}

// refuse reports a failure of the provider or of its token, to the user and in the audit log.
func (s *singleSignOn) refuse(err error) {
	s.config.Roles.Refuse(s.request(), err.Error())
	switch {
	case errors.Is(err, oidc.ErrUnreachable): // the cause has addresses and paths, which a visitor must not see
		s.fail(http.StatusBadGateway, "sso.unreachable", nil, s.provider.Issuer.Name)
	case errors.Is(err, oidc.ErrExpired):
		s.fail(http.StatusBadRequest, "sso.stale", nil)
	default:
		s.fail(http.StatusForbidden, "sso.failed", err, s.provider.Issuer.Name)
	}
}

// fail shows the sign-in page again, with the reason. details may be nil.
func (s *singleSignOn) fail(status int, key string, details error, values ...any) {
	s.form.Bad = s.t(key, values...)
	if details != nil {
		s.form.Details = details.Error()
	}
	s.render(status, "signin", s.t("signin.title"), &s.form)
}
