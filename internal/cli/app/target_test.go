package app

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/connection"
)

func TestFlagOverEnvironmentOverContext(t *testing.T) {
	a := &App{Environ: []string{"XDG_CONFIG_HOME=" + t.TempDir()}}
	_, err := a.ResolveTarget()
	require.ErrorContains(t, err, "no endpoint")
	require.NoError(t, a.SaveContexts(savedContexts{Current: "one", Contexts: map[string]SavedContext{
		"one": {Endpoint: "http://one", SecretID: "i1", SecretKey: "k1"}, "two": {Endpoint: "http://two", SecretID: "i2", SecretKey: "k2"}}}))

	check := func(endpoint, id, key string) {
		t.Helper()
		got, err := a.ResolveTarget()
		require.NoError(t, err)
		require.Equal(t, []string{endpoint, id, key}, []string{strings.Join(got.Endpoints, ","), got.SecretID, got.SecretKey})
	}
	check("http://one", "i1", "k1")
	a.Environ = append(a.Environ, "CMQ_CONTEXT=two")
	check("http://two", "i2", "k2")
	a.Environ = append(a.Environ, "CMQ_ENDPOINT=http://env", "CMQ_SECRET_ID=ie", "CMQ_SECRET_KEY=ke")
	check("http://env", "ie", "ke")
	a.Target.Context = "one"
	check("http://one", "i1", "k1")
	a.Target.Endpoints = []string{"http://flag", "http://flag2"}
	check("http://flag,http://flag2", "i1", "k1")
}

// TestKeyIDAndSecretFromDifferentSources: the id and the secret each come from the first source that has a value.
// If the cluster rejects the key, the command names both sources.
func TestKeyIDAndSecretFromDifferentSources(t *testing.T) {
	a := &App{Environ: []string{"XDG_CONFIG_HOME=" + t.TempDir(), "CMQ_SECRET_ID=ie"}}
	require.NoError(t, a.SaveContexts(savedContexts{Current: "one",
		Contexts: map[string]SavedContext{"one": {Endpoint: "http://one", SecretID: "i1", SecretKey: "k1"}}}))
	got, err := a.ResolveTarget()
	require.NoError(t, err)
	require.Equal(t, "ie k1, from CMQ_SECRET_ID, the saved context one", got.SecretID+" "+got.SecretKey+", from "+a.IDSource+", "+a.secretSource)
	a.Target.Context = "one"
	got, err = a.ResolveTarget()
	require.NoError(t, err)
	require.Equal(t, "i1 k1", got.SecretID+" "+got.SecretKey)
	a.Target = connection.Target{SecretID: "i1"} // as if given by a flag
	_, err = a.ResolveTarget()
	require.NoError(t, err)
	require.Equal(t, "--secret-id, the saved context one", a.IDSource+", "+a.secretSource)
}

func TestFirstSourceChoosesBetweenKeyAndRole(t *testing.T) {
	const aws = "AWS_ROLE_ARN=aws AWS_WEB_IDENTITY_TOKEN_FILE=aws.jwt"
	for name, c := range map[string]struct {
		flags         connection.Target
		environ, want string
	}{
		"flags over a key in the environment": {connection.Target{RoleARN: "r", TokenFile: "f"}, "CMQ_SECRET_ID=i CMQ_SECRET_KEY=k", ",r,f"},
		"a key over AWS's variables":          {environ: "CMQ_SECRET_ID=i CMQ_SECRET_KEY=k " + aws, want: "i,,"},
		"cmq's variables over AWS's":          {environ: "CMQ_ROLE_ARN=r CMQ_TOKEN_FILE=f " + aws, want: ",r,f"},
		"AWS's variables alone":               {environ: aws, want: ",aws,aws.jwt"},
		"another role with AWS's token":       {connection.Target{RoleARN: "r"}, aws, ",r,aws.jwt"},
		"a role without a token":              {environ: "CMQ_ROLE_ARN=r", want: "must be given together"},
		"both in flags":                       {flags: connection.Target{SecretID: "i", RoleARN: "r"}, want: "both an access key and a role"},
	} {
		a := &App{Target: c.flags, Environ: strings.Fields(c.environ + " CMQ_ENDPOINT=http://127.0.0.1:1")}
		a.devServers = map[string]devServer{"http://127.0.0.1:1" + adminapi.ClientPrefix: {}} // so that no server is asked
		got, err := a.ResolveTarget()
		if err != nil {
			require.ErrorContains(t, err, c.want, name)
		} else {
			require.Equal(t, c.want, got.SecretID+","+got.RoleARN+","+got.TokenFile, name)
		}
	}
}

func TestTokenForAmazonIsNotUsedForCMQ(t *testing.T) {
	a := &App{
		Environ:    []string{"AWS_ROLE_ARN=aws", "AWS_WEB_IDENTITY_TOKEN_FILE=aws.jwt", "CMQ_ENDPOINT=http://127.0.0.1:1", "CMQ_ROLE_ARN=r"},
		CurrentCmd: &cobra.Command{Annotations: map[string]string{ContactsAWS: "true"}},
	}
	_, err := a.ResolveTarget()
	require.ErrorContains(t, err, "must be given together")
}
