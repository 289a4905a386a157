package oidc_test

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/oidc"
	"github.com/opencmq/cmq/internal/iam/oidc/oidctest"
)

func startClient(t *testing.T, secret string, quirks oidctest.Quirks) (*oidctest.Provider, *oidc.Client) {
	p := oidctest.StartProvider(t, secret)
	p.Imitate(quirks)
	p.SignInAs(claims{"sub": "17", "email": "ada@example.com", "groups": "payments"})
	issuer := oidc.New([]oidc.Config{p.Config("corp")}, clock.Real()).Named("corp")
	return p, &oidc.Client{Issuer: issuer, ID: oidctest.ClientID, Secret: secret}
}

// signIn runs the authorization code flow, and returns the verified ID token and the access token.
func signIn(t *testing.T, c *oidc.Client) (*oidc.Token, string) {
	attempt, redirect := oidc.NewAttempt(), c.Issuer.URL+"/callback"
	address, err := c.SignInURL(t.Context(), attempt, redirect)
	require.NoError(t, err)
	response, err := http.Get(address)
	require.NoError(t, err)
	response.Body.Close()
	grant, err := c.Redeem(t.Context(), attempt, redirect, response.Request.URL.Query())
	require.NoError(t, err)
	token, err := c.Verify(t.Context(), grant.IDToken, attempt)
	require.NoError(t, err)
	return token, grant.AccessToken
}

func TestBothFlowsWorkAtEveryProvider(t *testing.T) {
	const secret = "a secret+with/signs"
	both := []string{"client_secret_basic", "client_secret_post"}
	for name, row := range map[string]struct {
		secret string
		quirks oidctest.Quirks
	}{
		"Keycloak with PKCE":      {},
		"Google":                  {secret, oidctest.Quirks{GoogleDevice: true, AuthMethods: both, PendingPolls: 1}},
		"only client_secret_post": {secret, oidctest.Quirks{SecretInForm: true, AuthMethods: both[1:]}},
		"post for this client":    {secret, oidctest.Quirks{SecretInForm: true, AuthMethods: both}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, c := startClient(t, row.secret, row.quirks)
			signIn(t, c)
			device, err := c.StartDevice(t.Context())
			require.NoError(t, err)
			require.Equal(t, p.URL+"/verify", device.URL)
			grant, err := c.AwaitDevice(t.Context(), device)
			require.NoError(t, err)
			_, err = c.Verify(t.Context(), grant.IDToken, "")
			require.NoError(t, err)
		})
	}
}

func TestUserInfoAddsOnlyClaimsOfTheSamePerson(t *testing.T) {
	quirks := oidctest.Quirks{OnlyInUserInfo: []string{"groups"}}
	p, c := startClient(t, "", quirks)
	token, own := signIn(t, c)
	_, other := signIn(t, c)
	require.ErrorContains(t, token.AddUserInfo(t.Context(), other), "another sign-in")
	require.Contains(t, token.Advice("groups"), "UserInfo")
	require.NoError(t, token.AddUserInfo(t.Context(), own))
	require.Equal(t, []string{"payments"}, token.Values("groups"))

	quirks.NoTokenHash = true
	p.Imitate(quirks)
	token, _ = signIn(t, c)
	p.SignInAs(claims{"sub": "18", "groups": "ops"})
	_, other = signIn(t, c)
	require.ErrorContains(t, token.AddUserInfo(t.Context(), other), "another subject")
	require.ErrorContains(t, token.AddUserInfo(t.Context(), "revoked"), "Bearer TOKEN")
	require.Empty(t, token.Values("groups"))

	p.SignInAs(claims{"sub": "17", "email": "new@example.com", "email_verified": true})
	_, other = signIn(t, c)
	require.NoError(t, token.AddUserInfo(t.Context(), other))
	require.Equal(t, []string{"ada@example.com"}, token.Values("email"))
	require.Empty(t, token.EmailVerified())
}

func TestConsoleSecretIsNeverPublished(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte("private"), 0o600))
	config := oidctest.New(t).FileConfig("corp")
	config.ClientID, config.ClientSecretFile, config.LoginClientID, config.LoginClientSecretFile = "a", file, "a", file
	require.ErrorContains(t, config.Check(), "other than client_id")
	config.LoginClientID = "b"
	secret, err := oidc.New([]oidc.Config{config}, clock.Real()).Named("corp").LoginClientSecret()
	require.ErrorContains(t, err, "the console's secret")
	require.Empty(t, secret)
}
