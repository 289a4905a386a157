package sqsclient

import (
	"context"
	"net/url"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/iam/awscredentials"
)

// IdentityProvider is an issuer at which cmq login can sign in.
type IdentityProvider struct {
	Name     string
	URL      string   `xml:"Url"`
	ClientID string   `xml:"ClientId"`
	Scopes   []string `xml:"Scopes>member"`

	ClientSecret string // usually empty
}

// IdentityProviders lists the providers of a cmq cluster.
func (c *Client) IdentityProviders(ctx context.Context) ([]IdentityProvider, error) {
	var result struct {
		Providers []IdentityProvider `xml:"Providers>member"`
	}
	err := c.query(ctx, "sts", "ListIdentityProviders", url.Values{}, &result)
	return result.Providers, err
}

// Role is a role that a token may assume.
type Role struct{ Arn, RoleName, AccountName string }

// Identity has the tokens of a person's sign-in. With the access token, a cmq cluster asks the provider for more claims.
type Identity struct{ IDToken, AccessToken string }

// Offer is what a cmq cluster offers to an Identity.
type Offer struct {
	Subject string // the person's name
	Roles   []Role `xml:"Roles>member"`
	Advice  string // why a role may be missing; may be empty
}

// RolesFor lists the roles that a person may assume.
func (c *Client) RolesFor(ctx context.Context, who Identity) (offer Offer, err error) {
	form := url.Values{"WebIdentityToken": {who.IDToken}, "AccessToken": {who.AccessToken}}
	err = c.query(ctx, "sts", "ListRolesForWebIdentity", form, &offer)
	return offer, err
}

// AssumeRole exchanges a token for temporary credentials.
func (c *Client) AssumeRole(
	ctx context.Context, who Identity, roleARN, session string, lifetime time.Duration,
) (awscredentials.Credentials, error) {
	var result struct{ Credentials awscredentials.Credentials }
	err := c.query(ctx, "sts", "AssumeRoleWithWebIdentity", url.Values{
		"WebIdentityToken": {who.IDToken}, "AccessToken": {who.AccessToken},
		"RoleArn": {roleARN}, "RoleSessionName": {session}, "DurationSeconds": {strconv.Itoa(int(lifetime.Seconds()))},
	}, &result)
	return result.Credentials, err
}

// Revoke ends temporary credentials of a cmq cluster.
func (c *Client) Revoke(ctx context.Context, id, secret string) error {
	return c.query(ctx, "sts", "RevokeCredentials", url.Values{"AccessKeyId": {id}, "SecretAccessKey": {secret}}, new(struct{}))
}
