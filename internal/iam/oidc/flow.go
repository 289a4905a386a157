package oidc

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// This file configures golang.org/x/oauth2 for the two flows with which a person gets an ID token: the authorization code flow
// and the device flow (RFC 8628), both with PKCE (RFC 7636). Refresh tokens are never used.

// grantTimeout limits a request to the token endpoint, which may run the provider's own hooks.
const grantTimeout = 10 * time.Second

// Client is cmq as an application that is registered at an issuer.
type Client struct {
	Issuer *Issuer
	ID     string
	Secret string // empty for a public client
}

// Grant is the result of a sign-in.
type Grant struct {
	IDToken     string
	AccessToken string // only for Token.AddUserInfo
}

// Attempt is the secret of one sign-in, and its PKCE verifier. State and nonce are hashes of it, so only the holder can complete the sign-in,
// and nothing else must be stored.
type Attempt string

// NewAttempt returns a random Attempt.
func NewAttempt() Attempt { return Attempt(rand.Text() + rand.Text()) }

// consoleMark begins the attempt and the nonce of a token that only the console accepts.
const consoleMark = "cmq-console."

// NewConsoleAttempt returns an Attempt whose ID token is useless without the attempt, because Issuers.Verify refuses it. Such a
// token can be kept in a cookie and appear in the URL of the provider's sign-out.
func NewConsoleAttempt() Attempt { return consoleMark + NewAttempt() }

// ConsoleOnly reports whether NewConsoleAttempt has returned a.
func (a Attempt) ConsoleOnly() bool { return strings.HasPrefix(string(a), consoleMark) }

func (a Attempt) nonce() string {
	if a.ConsoleOnly() {
		return consoleMark + a.hash("nonce ")
	}
	return a.hash("nonce ")
}

func (a Attempt) hash(prefix string) string {
	sum := sha256.Sum256([]byte(prefix + string(a)))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// Began reports whether the parameters of a redirect are the response to this attempt.
func (a Attempt) Began(response url.Values) bool {
	return a != "" && response.Get("state") == a.hash("state ")
}

// Refusal is an error that the issuer reports, such as access_denied.
type Refusal struct {
	Code        string `json:"error"`
	Description string `json:"error_description"`
}

func (r *Refusal) Error() string {
	if r.Description == "" {
		return fmt.Sprintf("the identity provider reports %.60q", r.Code)
	}
	return fmt.Sprintf("the identity provider reports %.60q: %.300q", r.Code, r.Description)
}

// MayConcernSecret reports whether providers use this code for a client secret that is missing, wrong or in the wrong place.
func (r *Refusal) MayConcernSecret() bool {
	return r.Code == "invalid_client" || r.Code == "unauthorized_client" || r.Code == "invalid_request"
}

// configure returns the configuration and the context for calls of package oauth2.
func (c *Client) configure(ctx context.Context, redirect string) (context.Context, *oauth2.Config, error) {
	d, err := c.Issuer.Discover(ctx)
	if err != nil {
		return nil, nil, err
	}
	ctx, err = c.Issuer.withHTTPClient(ctx, grantTimeout)
	if err != nil {
		return nil, nil, c.Issuer.unreachable(err)
	}
	style := oauth2.AuthStyleInHeader
	if c.Secret == "" || (len(d.AuthMethods) > 0 && !slices.Contains(d.AuthMethods, "client_secret_basic")) {
		style = oauth2.AuthStyleInParams
	}
	return ctx, &oauth2.Config{
		ClientID: c.ID, ClientSecret: c.Secret, RedirectURL: redirect, Scopes: c.scopes(),
		Endpoint: oauth2.Endpoint{
			AuthURL: d.Authorization, DeviceAuthURL: d.DeviceAuthorization, TokenURL: d.Token, AuthStyle: style,
		},
	}, nil
}

func (c *Client) scopes() []string {
	scopes := c.Issuer.Scopes
	if len(scopes) == 0 {
		scopes = []string{"profile", "email"}
	}
	if !slices.Contains(scopes, "openid") {
		scopes = append([]string{"openid"}, scopes...)
	}
	return scopes
}

// SignInURL returns the issuer's page at which the person signs in. The issuer then sends the browser to redirect.
func (c *Client) SignInURL(ctx context.Context, a Attempt, redirect string) (string, error) {
	_, config, err := c.configure(ctx, redirect)
	if err != nil {
		return "", err
	}
	if CheckURL(config.Endpoint.AuthURL) != nil {
		return "", fmt.Errorf("issuer %s has no page for signing in: its discovery document lacks authorization_endpoint", c.Issuer.Name)
	}
	return config.AuthCodeURL(a.hash("state "), gooidc.Nonce(a.nonce()), oauth2.S256ChallengeOption(string(a))), nil
}

// SignOutURL returns the issuer's page that ends the person's session there, or "" if none is known. idToken may be empty, but
// Okta requires it.
func (c *Client) SignOutURL(ctx context.Context, idToken string) string {
	d, err := c.Issuer.Discover(ctx)
	if err != nil || CheckURL(d.EndSession) != nil {
		return ""
	}
	query := url.Values{"client_id": {c.ID}}
	if idToken != "" {
		query.Set("id_token_hint", idToken)
	}
	if strings.Contains(d.EndSession, "?") {
		return d.EndSession + "&" + query.Encode()
	}
	return d.EndSession + "?" + query.Encode()
}

// Redeem exchanges the code in the parameters of a redirect for an ID token. The caller has checked Attempt.Began, and calls Verify next.
func (c *Client) Redeem(ctx context.Context, a Attempt, redirect string, response url.Values) (Grant, error) {
	if response.Has("iss") && response.Get("iss") != c.Issuer.URL { // RFC 9207
		return Grant{}, fmt.Errorf("the response comes from the issuer %.100q, not from %s", response.Get("iss"), c.Issuer.URL)
	}
	if response.Has("error") {
		return Grant{}, &Refusal{response.Get("error"), response.Get("error_description")}
	}
	ctx, config, err := c.configure(ctx, redirect)
	if err != nil {
		return Grant{}, err
	}
	return c.requestGrant(config, func() (*oauth2.Token, error) {
		return config.Exchange(ctx, response.Get("code"), oauth2.VerifierOption(string(a)))
	})
}

// Verify checks that an ID token was issued to this client, for this attempt. The device flow has no attempt, and passes "".
func (c *Client) Verify(ctx context.Context, raw string, a Attempt) (*Token, error) {
	t, err := verify(ctx, raw, c.Issuer)
	if err != nil {
		return nil, err
	}
	switch party, _ := t.OtherParty(c.ID); {
	case !slices.Contains(t.Audiences, c.ID) || party != "":
		return nil, invalid("its claims aud and azp name another client than %s", c.ID)
	case a != "" && t.Claims["nonce"] != a.nonce():
		return nil, invalid("its claim nonce belongs to another sign-in")
	}
	return t, nil
}

// DeviceGrant is a sign-in that the person completes on another device.
type DeviceGrant struct {
	URL, UserCode string

	response *oauth2.DeviceAuthResponse
	verifier string
}

// StartDevice begins the device flow. Keycloak can require PKCE for it; providers without that feature ignore the parameters.
func (c *Client) StartDevice(ctx context.Context) (*DeviceGrant, error) {
	ctx, config, err := c.configure(ctx, "")
	if err != nil {
		return nil, err
	}
	if config.Endpoint.DeviceAuthURL == "" {
		return nil, fmt.Errorf("issuer %s does not offer the device flow", c.Issuer.Name)
	}
	verifier := oauth2.GenerateVerifier()
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(verifier)}
	if c.Secret != "" { // the library sends it only to the token endpoint
		options = append(options, oauth2.SetAuthURLParam("client_secret", c.Secret))
	}
	response, err := config.DeviceAuth(ctx, options...)
	if err != nil {
		return nil, c.classify(err)
	}
	address := cmp.Or(response.VerificationURIComplete, response.VerificationURI)
	return &DeviceGrant{URL: address, UserCode: response.UserCode, response: response, verifier: verifier}, CheckURL(address)
}

// ErrCodeExpired means that the person has not completed the device flow in time.
var ErrCodeExpired = errors.New("the device code has expired")

// slowDownSeconds is the default interval between two polls in RFC 8628, and the step by which a client raises it.
const slowDownSeconds = 5

// AwaitDevice polls until the person has signed in. It outlasts an outage of the provider, because the person may already have.
func (c *Client) AwaitDevice(ctx context.Context, g *DeviceGrant) (Grant, error) {
	ctx, config, err := c.configure(ctx, "")
	if err != nil {
		return Grant{}, err
	}
	config.Scopes = nil // RFC 8628 has no scope in this request
	for {
		grant, err := c.requestGrant(config, func() (*oauth2.Token, error) {
			return config.DeviceAccessToken(ctx, g.response, oauth2.VerifierOption(g.verifier))
		})
		refusal, refused := errors.AsType[*Refusal](err)
		switch end := g.response.Expiry; {
		case refused && refusal.Code == "expired_token":
			return grant, ErrCodeExpired
		case !errors.Is(err, ErrUnreachable) || ctx.Err() != nil:
			return grant, err
		case !end.IsZero() && !c.Issuer.clock.Now().Before(end):
			return grant, ErrCodeExpired
		}
		g.response.Interval += slowDownSeconds
	}
}

// requestGrant calls request, which uses config. A provider may list client_secret_basic and yet register the client for
// client_secret_post, so a refused secret is sent again in the form. The library's own detection repeats every failed request,
// also each poll of the device flow, and reports only the second error.
func (c *Client) requestGrant(config *oauth2.Config, request func() (*oauth2.Token, error)) (Grant, error) {
	tokens, err := request()
	refusal, refused := errors.AsType[*Refusal](c.classify(err))
	if refused && refusal.MayConcernSecret() && config.Endpoint.AuthStyle == oauth2.AuthStyleInHeader {
		config.Endpoint.AuthStyle = oauth2.AuthStyleInParams
		tokens, err = request()
	}
	if err != nil {
		return Grant{}, c.classify(err)
	}
	id, _ := tokens.Extra("id_token").(string)
	if id == "" {
		return Grant{}, fmt.Errorf("issuer %s has returned no ID token; allow the scope openid for the client %s",
			c.Issuer.Name, c.ID)
	}
	return Grant{IDToken: id, AccessToken: tokens.AccessToken}, nil
}

// classify turns an error of package oauth2 into a *Refusal or ErrUnreachable. It omits the response, which may have a token.
func (c *Client) classify(err error) error {
	switch e, answered := errors.AsType[*oauth2.RetrieveError](err); {
	case err == nil:
		return nil
	case !answered:
		return c.Issuer.unreachable(err)
	case e.Response.StatusCode == http.StatusUnauthorized:
		return &Refusal{cmp.Or(e.ErrorCode, "invalid_client"), e.ErrorDescription}
	case e.Response.StatusCode < http.StatusInternalServerError && e.ErrorCode != "":
		return &Refusal{e.ErrorCode, e.ErrorDescription}
	default:
		return c.Issuer.unreachable(fmt.Errorf("%s has answered with status %d", e.Response.Request.URL, e.Response.StatusCode))
	}
}
