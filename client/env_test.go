package client_test

import (
	"context"
	"crypto/tls"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// fromEnv calls NewFromEnv with only these variables.
func fromEnv(t *testing.T, variables map[string]string, opts ...client.Option) (*client.Client, error) {
	for name := range strings.FieldsSeq(`CMQ_ENDPOINT CMQ_SECRET_ID CMQ_SECRET_KEY CMQ_ROLE_ARN CMQ_TOKEN_FILE
		CMQ_SERVER_CA CMQ_CLIENT_CERT CMQ_CLIENT_KEY AWS_ROLE_ARN AWS_WEB_IDENTITY_TOKEN_FILE`) {
		t.Setenv(name, variables[name])
	}
	c, err := client.NewFromEnv(opts...)
	if err == nil {
		t.Cleanup(func() { c.Close() })
	}
	return c, err
}

func TestNewFromEnvUsesEndpointsAndTLSFiles(t *testing.T) {
	a := newAuthority(t)
	at := startTLSFrontends(t, a, "127.0.0.1", time.Hour, true, true)
	dir := t.TempDir()
	write := func(name string, content []byte) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
		return filepath.Join(dir, name)
	}
	for _, scheme := range []string{"https", "tcps"} {
		cert, key, err := newAuthority(t).IssueClient("app", time.Hour)
		require.NoError(t, err)
		variables := map[string]string{
			"CMQ_ENDPOINT": scheme + "://127.0.0.1:1, " + scheme + "://" + at[scheme], "CMQ_SECRET_ID": testID,
			"CMQ_SECRET_KEY": testKey, "CMQ_SERVER_CA": write("ca", a.pem), "CMQ_CLIENT_CERT": write("cert", cert),
			"CMQ_CLIENT_KEY": write("key", key),
		}
		c, err := fromEnv(t, variables, silent, client.WithTLS(&tls.Config{MinVersion: tls.VersionTLS13}))
		require.NoError(t, err)
		cert, key, err = a.IssueClient("app", time.Hour) // only the renewed certificate is valid
		require.NoError(t, err)
		write("cert", cert)
		write("key", key)
		_, err = c.Queue("nobody-made-it").Receive(t.Context(), 0)
		require.ErrorIs(t, err, client.ErrQueueNotExist, scheme)

		variables["CMQ_SERVER_CA"] = "/missing"
		variables["CMQ_CLIENT_KEY"] = "/missing"
		c, err = fromEnv(t, variables, silent,
			client.WithTLS(&tls.Config{RootCAs: a.pool(), Certificates: a.client(t, time.Hour)}))
		require.NoError(t, err)
		_, err = c.Queue("nobody-made-it").Receive(t.Context(), 0)
		require.ErrorIs(t, err, client.ErrQueueNotExist, "options take precedence")
	}
}

func TestNewFromEnvNamesTheWrongVariable(t *testing.T) {
	type vars = map[string]string
	valid := vars{"CMQ_ENDPOINT": "http://127.0.0.1:1", "CMQ_SECRET_ID": "id", "CMQ_SECRET_KEY": "key"}
	for says, changed := range map[string]vars{
		"CMQ_ENDPOINT is not set":                 {"CMQ_ENDPOINT": ""},
		`CMQ_ENDPOINT: endpoint "b:1"`:            {"CMQ_ENDPOINT": "http://127.0.0.1:1/,b:1"},
		`CMQ_ENDPOINT: endpoint ""`:               {"CMQ_ENDPOINT": "http://127.0.0.1:1,"},
		"set both CMQ_SECRET_ID and":              {"CMQ_SECRET_KEY": ""},
		"both an access key and a role":           {"CMQ_ROLE_ARN": "role"},
		"a role needs a token file":               {"CMQ_SECRET_ID": "", "CMQ_SECRET_KEY": "", "CMQ_ROLE_ARN": "role"},
		"CMQ_SERVER_CA: cannot read":              {"CMQ_SERVER_CA": "/missing"},
		"set both CMQ_CLIENT_CERT and":            {"CMQ_CLIENT_CERT": "/missing"},
		"CMQ_CLIENT_KEY cannot be used: open /no": {"CMQ_CLIENT_CERT": "/no", "CMQ_CLIENT_KEY": "/missing"},
	} {
		variables := maps.Clone(valid)
		maps.Copy(variables, changed)
		_, err := fromEnv(t, variables)
		require.ErrorContains(t, err, says)
	}
}

// A web identity shows itself by the token file that it cannot read.
func TestNewFromEnvChoosesCredentialsAsTheCommandsDo(t *testing.T) {
	variables := map[string]string{"CMQ_ENDPOINT": "http://127.0.0.1:1"}
	source := func(opts ...client.Option) string {
		c, err := fromEnv(t, variables, opts...)
		require.NoError(t, err)
		key, err := c.Credentials(t.Context())
		if err != nil {
			return err.Error()
		}
		return key.SecretID
	}
	variables["AWS_ROLE_ARN"] = "role"
	variables["AWS_WEB_IDENTITY_TOKEN_FILE"] = "/token-of-aws"
	require.Contains(t, source(), "/token-of-aws")
	variables["CMQ_TOKEN_FILE"] = "/token-of-cmq"
	require.Contains(t, source(), "/token-of-cmq")
	variables["CMQ_TOKEN_FILE"] = ""
	variables["CMQ_SECRET_ID"] = "of the variable"
	variables["CMQ_SECRET_KEY"] = "key"
	require.Equal(t, "of the variable", source())
	require.Equal(t, "of the option", source(client.WithCredentials(func(context.Context) (client.Credentials, error) {
		return client.Credentials{SecretID: "of the option", SecretKey: "key"}, nil
	})))
}

func TestNewTakesAListOfEndpoints(t *testing.T) {
	c := newClient(t, "http://127.0.0.1:1, "+startFrontends(t))
	_, err := c.ListQueues(t.Context(), client.ListOptions{})
	require.NoError(t, err)
	url, _ := newClient(t, "http://127.0.0.1:1/a,b,http://127.0.0.1:2").SignedForm("ListQueue")
	require.Equal(t, "http://127.0.0.1:1/a,b", url)
}

func TestNewWorksWithAWrappedDefaultTransport(t *testing.T) {
	endpoint := startFrontends(t)
	usual := http.DefaultTransport
	defer func() { http.DefaultTransport = usual }()
	http.DefaultTransport = &distantHTTP{next: usual}
	_, err := newClient(t, endpoint).ListQueues(t.Context(), client.ListOptions{})
	require.NoError(t, err)
}
