package oidctest

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/opencmq/cmq/internal/iam/oidc"
)

// Provider is an Issuer at which a person signs in. It shows no page: every sign-in succeeds at once, as the person of SignInAs.
type Provider struct {
	*Issuer
	secret string

	mu     sync.Mutex
	quirks Quirks
	issued []string                  // ID tokens
	people map[string]map[string]any // the responses of UserInfo, by access token
	claims map[string]any
	grants map[string]url.Values // the parameters of the request that got a code, by code
}

// Quirks are behaviours of real providers. Every Provider also requires PKCE in the device flow, as Keycloak can, and
// id_token_hint for a sign-out, as Okta does.
type Quirks struct {
	SecretInForm   bool     // the client is registered for client_secret_post
	AuthMethods    []string // in the discovery document
	GoogleDevice   bool     // the device flow has verification_url in place of verification_uri
	OnlyInUserInfo []string // claims that ID tokens lack
	NoTokenHash    bool     // ID tokens lack at_hash
	PendingPolls   int      // this number of polls get authorization_pending
}

// Imitate sets the provider's quirks.
func (p *Provider) Imitate(q Quirks) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.quirks = q
}

// ClientID is the only client of a Provider.
const ClientID = "cmq-people"

// StartProvider returns a provider whose server runs until the test ends. If secret is not empty, the client must send it.
func StartProvider(t testing.TB, secret string) *Provider {
	p := &Provider{Issuer: New(t), secret: secret, grants: map[string]url.Values{}, people: map[string]map[string]any{}}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.URL = server.URL
	return p
}

// Config returns the configuration of a public client.
func (p *Provider) Config(name string) oidc.Config {
	return oidc.Config{Name: name, URL: p.URL, ClientID: ClientID, NameClaim: "email"}
}

// SignInAs sets the claims of the next ID tokens. They also replace those that the provider sets, such as nonce. With nil, sign-ins are denied.
func (p *Provider) SignInAs(claims map[string]any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claims = claims
}

// ServeHTTP implements http.Handler.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch code := rand.Text(); {
	case p.Down.Load() || r.URL.Path == "/keys" || r.ParseForm() != nil:
		p.Issuer.ServeHTTP(w, r)
	case r.URL.Path == "/authorize":
		p.grants[code] = r.Form
		response := url.Values{"code": {code}, "state": r.Form["state"], "iss": {p.URL}}
		if p.claims == nil {
			response = url.Values{"error": {"access_denied"}, "state": r.Form["state"]}
		}
		http.Redirect(w, r, r.Form.Get("redirect_uri")+"?"+response.Encode(), http.StatusFound)
	default:
		result := p.respond(r)
		w.Header().Set("Content-Type", "application/json")
		if _, refused := result.(oidc.Refusal); refused {
			w.WriteHeader(http.StatusBadRequest)
		}
		json.NewEncoder(w).Encode(result)
	}
}

func (p *Provider) respond(r *http.Request) any {
	switch r.URL.Path {
	case "/device":
		return p.startDevice(r.Form)
	case "/token":
		return p.redeem(r)
	case "/userinfo":
		if person := p.people[strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")]; person != nil {
			return person
		}
		return oidc.Refusal{Code: "invalid_token", Description: r.Header.Get("Authorization")}
	case "/sign-out":
		if !slices.Contains(p.issued, r.Form.Get("id_token_hint")) {
			return missing("id_token_hint")
		}
		return "signed out"
	}
	return oidc.Discovery{
		Issuer: p.URL, Keys: p.URL + "/keys", Authorization: p.URL + "/authorize", Token: p.URL + "/token",
		DeviceAuthorization: p.URL + "/device", EndSession: p.URL + "/sign-out", UserInfo: p.URL + "/userinfo",
		AuthMethods: p.quirks.AuthMethods,
	}
}

func missing(parameter string) oidc.Refusal {
	return oidc.Refusal{Code: "invalid_request", Description: parameter + " is missing"}
}

func (p *Provider) startDevice(form url.Values) any {
	if form.Get("code_challenge_method") != "S256" {
		return missing("code_challenge_method")
	}
	code, page := rand.Text(), "verification_uri"
	if p.quirks.GoogleDevice {
		page = "verification_url"
	}
	p.grants[code] = form
	return map[string]any{"device_code": code, "user_code": "ABCD-EFGH", page: p.URL + "/verify", "expires_in": 60, "interval": 1}
}

func (p *Provider) redeem(r *http.Request) any {
	_, secret, _ := r.BasicAuth()
	if p.quirks.SecretInForm {
		secret = url.QueryEscape(r.Form.Get("client_secret"))
	}
	switch {
	case secret == "" && p.secret != "":
		return missing("client_secret")
	case secret != url.QueryEscape(p.secret):
		return oidc.Refusal{Code: "invalid_client"}
	case r.Form.Has("device_code") && p.quirks.PendingPolls > 0:
		p.quirks.PendingPolls--
		return oidc.Refusal{Code: "authorization_pending"}
	}
	code := r.Form.Get("code") + r.Form.Get("device_code")
	grant, known := p.grants[code]
	delete(p.grants, code)
	challenge := sha256.Sum256([]byte(r.Form.Get("code_verifier")))
	switch {
	case !known || grant.Get("redirect_uri") != r.Form.Get("redirect_uri"),
		grant.Get("code_challenge") != base64.RawURLEncoding.EncodeToString(challenge[:]):
		return oidc.Refusal{Code: "invalid_grant"}
	case p.claims == nil:
		return oidc.Refusal{Code: "access_denied"}
	}
	return p.issue(grant.Get("nonce"))
}

func (p *Provider) issue(nonce string) map[string]string {
	access := rand.Text()
	claims := map[string]any{"aud": ClientID, "nonce": nonce}
	if hash := sha256.Sum256([]byte(access)); !p.quirks.NoTokenHash {
		claims["at_hash"] = base64.RawURLEncoding.EncodeToString(hash[:len(hash)/2])
	}
	maps.Copy(claims, p.claims)
	for _, name := range p.quirks.OnlyInUserInfo {
		delete(claims, name)
	}
	id := p.Sign(claims)
	p.people[access], p.issued = p.claims, append(p.issued, id)
	return map[string]string{"id_token": id, "access_token": access, "token_type": "Bearer"}
}
