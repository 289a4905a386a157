package awsconfig

import (
	"context"
	"crypto/sha1"
	"encoding/pem"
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

	"github.com/stretchr/testify/require"
)

const mockURL = "http://127.0.0.1:1"

// mock stands for STS and the services of a container and an instance, in memory. The id of each key that it issues says how it was got.
type mock struct{}

var signerOf = regexp.MustCompile(`Credential=([^/]*)/`)

func (m mock) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	m.ServeHTTP(w, r)
	return w.Result(), nil
}

func (mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	role := func(id string) {
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"s",`+
			`"Token":"t","Expiration":"2100-01-01T00:00:00Z"}`, id)
	}
	switch action := r.FormValue("Action"); {
	case r.FormValue("RoleArn") == "forbidden":
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<ErrorResponse><Error><Code>AccessDenied</Code><Message>no</Message></Error></ErrorResponse>")
	case strings.HasPrefix(r.URL.Path, "/empty"):
	case r.URL.Path == "/federation/credentials":
		fmt.Fprintf(w, `{"roleCredentials":{"accessKeyId":"%s(%s)","secretAccessKey":"s","expiration":4102444800000}}`,
			r.FormValue("role_name"), r.Header.Get("X-Amz-Sso_bearer_token"))
	case action != "":
		proof := r.FormValue("WebIdentityToken")
		if signer := signerOf.FindStringSubmatch(r.Header.Get("Authorization")); signer != nil {
			proof = signer[1] + r.Header.Get("X-Amz-Security-Token")
		}
		fmt.Fprintf(w, "<R><%sResult><Credentials><AccessKeyId>%s(%s)%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
			"<SessionToken>t</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></%[1]sResult></R>",
			action, r.FormValue("RoleArn"), proof, r.FormValue("ExternalId")+strings.TrimPrefix(r.FormValue("DurationSeconds"), "3600"))
	case r.URL.Path == "/container":
		role("container:" + r.Header.Get("Authorization"))
	case r.Method == http.MethodPut && r.URL.Path == "/latest/api/token" && r.URL.Port() == "1": // other ports have only version 1
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		fmt.Fprint(w, "session")
	case strings.HasSuffix(r.URL.Path, "/security-credentials/"):
		fmt.Fprintln(w, "web")
	case strings.HasSuffix(r.URL.Path, "/security-credentials/web"):
		role("instance:" + r.Header.Get("X-Aws-Ec2-Metadata-Token"))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

const configFile = `
[default]
region = eu-west-3 ; a comment
s3 =
  region = nested
[profile base]
aws_access_key_id = overridden
credential_process = exit 1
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
sso_account_id = 1
sso_role_name = reader
[profile login]
login_session = arn
[profile after-login]
role_arn = r
source_profile = login
[profile mfa]
role_arn = r
source_profile = base
mfa_serial = device
[profile "two words"]
role_arn: colon
source_profile: base
[profile quoted]
credential_process = "HOME/aws" "a b"
[profile continued]
credential_process = HOME/aws a
  b
[profile key-and-process]
aws_access_key_id = key
aws_secret_access_key = s
credential_process = HOME/aws process
[profile role-and-process]
credential_process = exit 1

role_arn = r
source_profile = old-token
[profile old-token]
aws_access_key_id = key
aws_secret_access_key = s
aws_security_token = T
[profile roleless]
source_profile = base
aws_access_key_id = roleless
aws_secret_access_key = s
[profile private]
role_arn = r
source_profile = base
ca_bundle = HOME/ca.pem
[profile elsewhere]
role_arn = r
source_profile = base
services = empty
[services empty]
sts =
  endpoint_url = http://127.0.0.1:1/empty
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
sso_region = r
sso_start_url = http://127.0.0.1:1
`

func newHome(t *testing.T) string {
	home := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(home, ".aws/sso/cache"), 0o700))
	login := fmt.Sprintf(".aws/sso/cache/%x.json", sha1.Sum([]byte("company")))
	for name, text := range map[string]string{
		".aws/config":      strings.ReplaceAll(configFile, "HOME", home),
		".aws/credentials": "\uFEFF[base]\r\nAWS_ACCESS_KEY_ID=base\r\naws_secret_access_key=s\r\n",
		login:              `{"accessToken": "bearer", "expiresAt": "2100-01-01T00:00:00Z"}`,
		"token":            "jwt\n",
		"damaged":          "[default]\nsecret\n",
		"aws":              "#!/bin/sh\n" + `echo "{\"Version\": 1, \"AccessKeyId\": \"$*\", \"SecretAccessKey\": \"s\"}"`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(home, name), []byte(text), 0o700))
	}
	return home
}

func TestSourcesOfCredentials(t *testing.T) {
	home, temporary := newHome(t), t.TempDir()
	t.Setenv("TMPDIR", temporary)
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
		{env: "AWS_ENDPOINT_URL_SSO=" + mockURL, profile: "sso", want: "reader(bearer)"},
		{profile: "mfa", want: "configure export-credentials --profile mfa --format process"},
		{profile: "after-login", want: "r(configure export-credentials --profile login --format process)"},
		{profile: "two words", want: "colon(base)"},
		{profile: "quoted", want: "a b"},
		{profile: "continued", want: "a b"},
		{profile: "key-and-process", want: "process"},
		{profile: "role-and-process", want: "r(keyT)"},
		{profile: "roleless", want: "roleless"},
		{env: "AWS_ENDPOINT_URL=" + mockURL + "/empty", profile: "web", want: "web(jwt)"},
		{env: container + "AWS_CONTAINER_AUTHORIZATION_TOKEN=a", want: "container:a"},
		{env: container + "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" + home + "/token", want: "container:jwt"},
		{env: instance, want: "instance:session"},
		{env: instance + "0", want: "instance:"},
		{env: instance, profile: "on-instance", want: "r(instance:sessiont)"},

		{err: "the environment and the profile have none"},
		{env: instance + "0 AWS_EC2_METADATA_V1_DISABLED=true", err: "StatusCode: 404"},
		{env: "AWS_ACCESS_KEY_ID=env", err: "must both be set"},
		{env: "AWS_CONFIG_FILE=~/damaged", err: "damaged: line 2 is neither"},
		{profile: "company", err: `there is no profile "company"`},
		{profile: "failing", err: `"failing" failed: exit status 3`},
		{profile: "expired", err: "expired at 2001-01-01"},
		{profile: "cycle", err: `"cycle" has no credentials, or forms a cycle`},
		{profile: "elsewhere", err: "cannot assume the role r"},
		{profile: "private", err: "ca_bundle names: open"},
		{env: key + "AWS_CA_BUNDLE=~/token", err: "has no certificate"},
		{profile: "forbidden", err: "AccessDenied: no"},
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
	r, err := NewResolver(t.Context(), Config{Env: func(name string) string { return map[string]string{"HOME": home}[name] }})
	require.NoError(t, err)
	require.Equal(t, "eu-west-3", r.Region())
	require.NoError(t, os.Remove(temporary), "no copy of a shared file remains")
}

func resolve(ctx context.Context, env map[string]string, profile string) (credentials, error) {
	r, err := NewResolver(ctx, Config{Env: func(name string) string { return env[name] }, Stderr: io.Discard, Profile: profile})
	if err != nil {
		return credentials{}, err
	}
	r.proxied, r.direct = mock{}, mock{}
	provider, err := r.Provider(mockURL, "r")
	if err != nil {
		return credentials{}, err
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

func TestCABundleHoldsForEveryService(t *testing.T) {
	server := httptest.NewTLSServer(mock{})
	defer server.Close()
	home := newHome(t)
	bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	require.NoError(t, os.WriteFile(filepath.Join(home, "ca.pem"), bundle, 0o600))
	for profile, variable := range map[string]string{"private": "", "web": "~/ca.pem", "sso": "~/ca.pem", "default": "~/ca.pem"} {
		env := map[string]string{
			"HOME": home, "AWS_EC2_METADATA_DISABLED": "true", "AWS_CA_BUNDLE": variable,
			"AWS_ENDPOINT_URL_SSO": server.URL, "AWS_ENDPOINT_URL_SSO_OIDC": server.URL,
			"AWS_CONTAINER_CREDENTIALS_FULL_URI": server.URL + "/container",
		}
		r, err := NewResolver(t.Context(), Config{Env: func(name string) string { return env[name] }, Profile: profile})
		require.NoError(t, err)
		fetch, err := r.Provider(server.URL, "r")
		require.NoError(t, err)
		_, err = fetch(t.Context())
		require.NoError(t, err, profile)
	}
}
