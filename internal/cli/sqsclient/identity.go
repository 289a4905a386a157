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

// RolesFor returns the name that a cmq cluster gives the subject of a token, and the token's roles.
func (c *Client) RolesFor(ctx context.Context, token string) (subject string, roles []Role, err error) {
	var result struct {
		Subject string
		Roles   []Role `xml:"Roles>member"`
	}
	err = c.query(ctx, "sts", "ListRolesForWebIdentity", url.Values{"WebIdentityToken": {token}}, &result)
	return result.Subject, result.Roles, err
}

// AssumeRole exchanges a token for temporary credentials.
func (c *Client) AssumeRole(ctx context.Context, token, roleARN, session string, lifetime time.Duration) (awscredentials.Credentials, error) {
	var result struct{ Credentials awscredentials.Credentials }
	err := c.query(ctx, "sts", "AssumeRoleWithWebIdentity", url.Values{
		"WebIdentityToken": {token}, "RoleArn": {roleARN}, "RoleSessionName": {session}, "DurationSeconds": {strconv.Itoa(int(lifetime.Seconds()))},
	}, &result)
	return result.Credentials, err
}

// Revoke ends temporary credentials of a cmq cluster.
func (c *Client) Revoke(ctx context.Context, id, secret string) error {
	return c.query(ctx, "sts", "RevokeCredentials", url.Values{"AccessKeyId": {id}, "SecretAccessKey": {secret}}, new(struct{}))
}
