package awscredentials

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const mockURL = "http://127.0.0.1:1"

// mock stands for STS and the services of a container and an instance, in memory. The id of each key that it issues says how it was got.
type mock struct{}

var signerOf = regexp.MustCompile(`Credential=([^/]*)/`)

func (mock) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	role := func(id string) {
		fmt.Fprintf(w, `{"AccessKeyId":%q,"SecretAccessKey":"s","Token":"t","Expiration":"2100-01-01T00:00:00Z"}`, id)
	}
	switch action := r.FormValue("Action"); {
	case r.FormValue("RoleArn") == "forbidden":
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<ErrorResponse><Error><Code>AccessDenied</Code><Message>no</Message></Error></ErrorResponse>")
	case action != "":
		proof := r.FormValue("WebIdentityToken")
		if signer := signerOf.FindStringSubmatch(r.Header.Get("Authorization")); signer != nil {
			proof = signer[1] + r.Header.Get("X-Amz-Security-Token")
		}
		fmt.Fprintf(w, "<R><%sResult><Credentials><AccessKeyId>%s(%s)%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
			"<SessionToken>t</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></%[1]sResult></R>",
			action, r.FormValue("RoleArn"), proof, r.FormValue("ExternalId")+r.FormValue("DurationSeconds"))
	case r.URL.Path == "/container":
		role("container:" + r.Header.Get("Authorization"))
	case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token":
		fmt.Fprint(w, "session")
	case strings.HasSuffix(r.URL.Path, "/security-credentials/"):
		fmt.Fprintln(w, "web")
	case strings.HasSuffix(r.URL.Path, "/security-credentials/web"):
		role("instance:" + r.Header.Get("X-Aws-Ec2-Metadata-Token"))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
	return w.Result(), nil
}

const configFile = `
[default]
region = eu-west-3 ; a comment
s3 =
  region = nested
[profile base]
aws_access_key_id = overridden
[profile admin]
role_arn = admin
source_profile = base
external_id = x
duration_seconds = 900
[profile chained]
role_arn = chained
source_profile = admin
[profile own]
role_arn = own
source_profile = own
aws_access_key_id = key
aws_secret_access_key = s
[profile web]
role_arn = web
web_identity_token_file = HOME/token
[profile process]
credential_process = echo '{"Version": 1, "AccessKeyId": "printed #1", "SecretAccessKey": "s"}'
[profile failing]
credential_process = echo secret; exit 3
[profile expired]
credential_process = echo '{"Version": 1, "AccessKeyId": "i", "SecretAccessKey": "s", "Expiration": "2001-01-01T00:00:00Z"}'
[profile sso]
sso_session = company
[profile on-instance]
role_arn = r
credential_source = Ec2InstanceMetadata
[profile cycle]
role_arn = r
source_profile = cycle
[profile forbidden]
role_arn = forbidden
source_profile = base
[profile sourceless]
role_arn = r
[sso-session company]
region = other
`

func TestSourcesOfCredentials(t *testing.T) {
	home := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(home, ".aws"), 0o700))
	for name, text := range map[string]string{
		".aws/config":      strings.ReplaceAll(configFile, "HOME", home),
		".aws/credentials": "[base]\r\nAWS_ACCESS_KEY_ID=base\r\naws_secret_access_key=s\r\n",
		"token":            "jwt\n",
		"damaged":          "[default]\nsecret\n",
		"aws":              "#!/bin/sh\n" + `echo "{\"Version\": 1, \"AccessKeyId\": \"$*\", \"SecretAccessKey\": \"s\"}"`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(home, name), []byte(text), 0o700))
	}
	t.Setenv("PATH", home)
	const key = "AWS_ACCESS_KEY_ID=env AWS_SECRET_ACCESS_KEY=s "
	const instance = "AWS_EC2_METADATA_DISABLED=false AWS_EC2_METADATA_SERVICE_ENDPOINT=" + mockURL
	const container = "AWS_CONTAINER_CREDENTIALS_FULL_URI=" + mockURL + "/container "
	for _, row := range []struct{ env, profile, want, err string }{
		{env: key + "AWS_PROFILE=base", want: "env"},
		{env: key + "AWS_CONFIG_FILE=~/damaged", want: "env"},
		{env: key, profile: "base", want: "base"},
		{env: "AWS_PROFILE=admin", want: "admin(base)x900"},
		{profile: "chained", want: "chained(admin(base)x900t)"},
		{profile: "own", want: "own(key)"},
		{profile: "web", want: "web(jwt)"},
		{env: "AWS_ROLE_ARN=pod AWS_WEB_IDENTITY_TOKEN_FILE=" + home + "/token", want: "pod(jwt)"},
		{profile: "process", want: "printed #1"},
		{profile: "sso", want: "configure export-credentials --profile sso --format process"},
		{env: container + "AWS_CONTAINER_AUTHORIZATION_TOKEN=a", want: "container:a"},
		{env: container + "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" + home + "/token", want: "container:jwt"},
		{env: instance, want: "instance:session"},
		{env: instance + "/v1", want: "instance:"},
		{env: instance, profile: "on-instance", want: "r(instance:sessiont)"},

		{err: "the environment and the profile have none"},
		{env: instance + "/v1 AWS_EC2_METADATA_V1_DISABLED=true", err: "responded with the status 404"},
		{env: "AWS_ACCESS_KEY_ID=env", err: "must both be set"},
		{env: "AWS_CONFIG_FILE=~/damaged", err: "damaged: line 2 is neither"},
		{profile: "company", err: `there is no profile "company"`},
		{profile: "failing", err: `"failing" failed: exit status 3`},
		{profile: "expired", err: "expired at 2001-01-01"},
		{profile: "cycle", err: "forms a cycle: cycle, cycle"},
		{profile: "forbidden", err: `cannot assume the role forbidden: "AccessDenied: no"`},
		{profile: "sourceless", err: "needs a source_profile"},
	} {
		env := map[string]string{"HOME": home, "AWS_EC2_METADATA_DISABLED": "true"}
		for pair := range strings.FieldsSeq(row.env) {
			name, value, _ := strings.Cut(pair, "=")
			env[name] = value
		}
		got, err := resolve(t.Context(), env, row.profile)
		if row.err != "" {
			require.ErrorContains(t, err, row.err, row)
			continue
		}
		require.NoError(t, err, row)
		require.Equal(t, row.want, got.KeyID, row)
	}
	r, err := NewResolver(Config{Env: func(name string) string { return map[string]string{"HOME": home}[name] }})
	require.NoError(t, err)
	require.Equal(t, "eu-west-3", r.Region())
}

func resolve(ctx context.Context, env map[string]string, profile string) (Credentials, error) {
	r, err := NewResolver(Config{Env: func(name string) string { return env[name] }, Stderr: io.Discard, Profile: profile, Transport: mock{}, Direct: mock{}})
	if err != nil {
		return Credentials{}, err
	}
	provider, err := r.Provider(mockURL, "r")
	if err != nil {
		return Credentials{}, err
	}
	return provider(ctx)
}

func TestTokenOfContainerNeedsTLSOrALocalAddress(t *testing.T) {
	for text, want := range map[string]bool{"https://a.test": true, "http://[::1]:9": true, "http://a.test": false, "http://localhost.a.test": false, "": false} {
		u, err := url.Parse(text)
		require.NoError(t, err)
		require.Equal(t, want, protectsToken(u), text)
	}
}

func TestCredentialsAreRenewedBeforeTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure error
		fetches := 0
		c := &cache{fetch: func(context.Context) (Credentials, error) {
			fetches++
			return Credentials{KeyID: fmt.Sprint(fetches), Secret: "s", Expiration: time.Now().Add(time.Hour)}, failure
		}}
		after := func(d time.Duration) string {
			<-time.After(d)
			got, err := c.get(t.Context())
			if err != nil {
				return err.Error()
			}
			return got.KeyID
		}
		require.Equal(t, []string{"1", "1", "2"}, []string{after(0), after(54 * time.Minute), after(2 * time.Minute)})
		failure = errors.New("STS is down")
		require.Equal(t, []string{"2", "2", "STS is down"}, []string{after(56 * time.Minute), after(time.Second), after(4 * time.Minute)})
		failure = nil
		require.Equal(t, "5", after(0))
	})
}
