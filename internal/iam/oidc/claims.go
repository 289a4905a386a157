package oidc

import (
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// partyClaims name the application that has requested a token: in OpenID Connect, in RFC 9068, at Okta, and at Entra ID.
var partyClaims = []string{"azp", "client_id", "cid", "appid"}

// NamesParty reports whether a claim can name the application that holds a token.
func NamesParty(claim string) bool { return slices.Contains(partyClaims, claim) }

// OtherParty returns the claim that names another application as the token's holder, if audience is a client for single sign-on.
// Otherwise claim is empty. The audience alone proves little there: Keycloak lists every client in which the person has a role.
// Other audiences are for workloads, which request tokens in their own names.
func (t *Token) OtherParty(audience string) (claim, party string) {
	if t.issuer == nil || !t.issuer.isClient(audience) {
		return "", ""
	}
	for _, claim := range partyClaims {
		switch values := t.Values(claim); {
		case len(values) == 1 && t.issuer.isClient(values[0]):
			return "", ""
		case len(values) > 0:
			return claim, strings.Join(values, ", ")
		}
	}
	return "", ""
}

// EmailVerified returns the claim email_verified, or else xms_edov. With that claim, Entra ID says whether the address is in a
// domain that the person's organization has proved to own.
func (t *Token) EmailVerified() []string {
	if values := t.Values("email_verified"); len(values) > 0 {
		return values
	}
	return t.Values("xms_edov")
}

// Advice says what to do about a claim that the token lacks for a known reason. Otherwise it returns "".
func (t *Token) Advice(claim string) string {
	tooManyGroups := len(t.Values("_claim_names/groups")) > 0 || slices.Contains(t.Values("hasgroups"), "true")
	switch {
	case len(t.Values(claim)) > 0:
		return ""
	case claim == "groups" && tooManyGroups:
		return "the provider has omitted the groups, as Entra ID does above 200; make it send only the groups that are assigned " +
			"to the application, or use app roles and a rule on the claim roles"
	case claim == "email_verified" && len(t.EmailVerified()) == 0:
		return "a rule on email needs the claim email_verified, which the provider has not sent; at Entra ID, add the optional " +
			"claim xms_edov to ID tokens, or use a rule on oid, groups or roles"
	case t.userInfoFailed:
		return "the request to the provider's UserInfo endpoint has failed; try again, or add the rule's claims to ID tokens"
	}
	return ""
}

// AddUserInfo adds the claims that the provider gives only at its UserInfo endpoint. It does nothing for a workload's token.
// Token.Name stays, because the holder could otherwise choose between two names by withholding the access token.
func (t *Token) AddUserInfo(ctx context.Context, accessToken string) error {
	if !slices.ContainsFunc(t.Audiences, t.issuer.isClient) {
		return nil
	}
	more, err := t.fetchUserInfo(ctx, accessToken)
	if err != nil {
		t.userInfoFailed = true
		text := strings.ReplaceAll(err.Error(), accessToken, "TOKEN") // the library quotes the response
		return fmt.Errorf("UserInfo of issuer %s: %.200q", t.Issuer, text)
	}
	if email := t.Values("email"); len(email) > 0 && more["email"] != email[0] { // they would be about another address
		delete(more, "email_verified")
		delete(more, "xms_edov")
	}
	for name, value := range more {
		if t.Claims[name] == nil && !slices.Contains(partyClaims, name) {
			t.Claims[name] = value
		}
	}
	return nil
}

func (t *Token) fetchUserInfo(ctx context.Context, accessToken string) (claims exactClaims, err error) {
	d, err := t.issuer.Discover(ctx)
	if err != nil || d.UserInfo == "" {
		return nil, err
	}
	if err := CheckURL(d.UserInfo); err != nil {
		return nil, err
	}
	if !t.cameWith(accessToken) {
		return nil, errors.New("the access token belongs to another sign-in")
	}
	ctx, err = t.issuer.withHTTPClient(ctx, fetchTimeout)
	if err != nil {
		return nil, err
	}
	provider := (&gooidc.ProviderConfig{UserInfoURL: d.UserInfo, JWKSURL: d.Keys}).NewProvider(ctx)
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(&oauth2.Token{AccessToken: accessToken}))
	if err != nil {
		return nil, err
	}
	if info.Subject != t.Subject {
		return nil, errors.New("the access token belongs to another subject")
	}
	err = info.Claims(&claims)
	return claims, err
}

// cameWith checks the optional claim at_hash. With another application's access token, UserInfo may return other groups.
func (t *Token) cameWith(accessToken string) bool {
	claimed, data := t.Values("at_hash"), []byte(accessToken)
	short, medium, long := sha256.Sum256(data), sha512.Sum384(data), sha512.Sum512(data)
	return len(claimed) == 0 || slices.ContainsFunc([][]byte{short[:], medium[:], long[:]}, func(sum []byte) bool {
		return claimed[0] == base64.RawURLEncoding.EncodeToString(sum[:len(sum)/2])
	})
}
