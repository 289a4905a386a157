package awsconfig

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
)

// processTimeout leaves a user time to enter a one-time password.
const processTimeout = 2 * time.Minute

// Config is the environment in which credentials are looked for.
type Config struct {
	Env     func(name string) string
	Environ []string  // of the programs that print credentials
	Stderr  io.Writer // of those programs
	Profile string    // if not empty, it overrides the credentials and the profile in the environment
}

type (
	provider    = awscredentials.Provider
	credentials = awscredentials.Credentials
)

// Resolver has read the shared files.
type Resolver struct {
	Config
	profile         config.SharedConfig
	profileErr      error       // why profile is empty; a key in the environment works without it
	credentialsFile string      // as AWS's parser names it in the source of a key
	tls             *tls.Config // nil without a CA bundle

	proxied     http.RoundTripper // to STS and single sign-on
	direct      http.RoundTripper // to the services of the container and the instance
	sts, region string
}

// NewResolver reads the shared files and the CA bundle. It fails if a profile was named and does not exist.
func NewResolver(ctx context.Context, c Config) (_ *Resolver, err error) {
	r := &Resolver{Config: c}
	r.profile, err = r.readProfile(ctx, cmp.Or(c.Profile, c.Env("AWS_PROFILE"), c.Env("AWS_DEFAULT_PROFILE"), "default"))
	needsProfile := c.Profile != "" || c.Env("AWS_ACCESS_KEY_ID") == ""
	if err != nil && needsProfile {
		return nil, err
	}
	r.profileErr = err
	if path := cmp.Or(c.Env("AWS_CA_BUNDLE"), r.profile.CustomCABundle); path != "" {
		r.tls, err = readBundle(r.expandHome(path))
		if err != nil {
			return nil, fmt.Errorf("cannot use the file that AWS_CA_BUNDLE or the profile's ca_bundle names: %w", err)
		}
	}
	r.proxied = httpclient.Transport(httpclient.Options{Proxy: true, TLS: r.TLS()})
	r.direct = httpclient.Transport(httpclient.Options{TLS: r.TLS()})
	return r, nil
}

// readBundle adds certificate authorities to those of the system. It does not replace them, because AWS_CA_BUNDLE often
// has only cmq's own authority, for the AWS clients in the same environment.
func readBundle(path string) (*tls.Config, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM format", path)
	}
	return &tls.Config{RootCAs: roots}, nil
}

// TLS returns the configuration for every connection to AWS. nil stands for the defaults.
func (r *Resolver) TLS() *tls.Config { return r.tls.Clone() }

// Region returns the region in the environment or in the profile, or "".
func (r *Resolver) Region() string {
	return cmp.Or(r.Env("AWS_REGION"), r.Env("AWS_DEFAULT_REGION"), r.profile.Region)
}

// Provider chooses the source of credentials, and makes no request. sts is the default endpoint for assuming roles.
func (r *Resolver) Provider(sts, region string) (awscredentials.Provider, error) {
	r.sts, r.region = sts, region
	fetch, err := r.choose()
	if err != nil {
		return nil, err
	}
	return awscredentials.Cached(fetch), nil
}

func (r *Resolver) usesTokenOfEnvironment() bool {
	return r.Profile == "" && r.Env("AWS_WEB_IDENTITY_TOKEN_FILE") != ""
}

func (r *Resolver) choose() (provider, error) {
	switch {
	case r.Profile != "":
	case r.Env("AWS_ACCESS_KEY_ID") != "":
		return r.fromEnvironment()
	case r.usesTokenOfEnvironment():
		if r.Env("AWS_ROLE_ARN") == "" {
			return nil, errors.New("AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not")
		}
		return r.assumeRole(&config.SharedConfig{
			RoleARN: r.Env("AWS_ROLE_ARN"), RoleSessionName: r.Env("AWS_ROLE_SESSION_NAME"),
			WebIdentityTokenFile: r.Env("AWS_WEB_IDENTITY_TOKEN_FILE"),
		}, nil), nil
	}
	fetch, err := r.fromProfile(&r.profile, false)
	switch {
	case fetch != nil || err != nil:
		return fetch, err
	case r.inContainer():
		return r.fromContainer()
	}
	return r.fromInstance()
}

func (r *Resolver) fromEnvironment() (provider, error) {
	id, secret := r.Env("AWS_ACCESS_KEY_ID"), r.Env("AWS_SECRET_ACCESS_KEY")
	if id == "" || secret == "" {
		return nil, errors.New("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must both be set")
	}
	return awscredentials.Static(id, secret, cmp.Or(r.Env("AWS_SESSION_TOKEN"), r.Env("AWS_SECURITY_TOKEN"))), nil
}

// fromProfile returns nil if the profile has no credentials. isSource says that it is the source_profile of a role.
func (r *Resolver) fromProfile(p *config.SharedConfig, isSource bool) (provider, error) {
	key, command := p.Credentials, commandOf(p)
	// A profile with a role and a key stands for the key when it is a source, so that it can be its own source.
	assumesRole := p.RoleARN != "" && (!isSource || !key.HasKeys())
	hasLogin := p.SSOSessionName+p.SSOStartURL+p.LoginSession != ""
	switch {
	case assumesRole && p.MFASerial == "":
		return r.fromRole(p)
	case !assumesRole && hasLogin && p.SSOAccountID != "":
		return r.fromSSO(p)
	case assumesRole || hasLogin: // the AWS CLI asks for one-time passwords, and keeps these sessions between runs
		return r.fromProcess(p.Profile, "aws", "configure", "export-credentials", "--profile", p.Profile, "--format", "process"), nil
	case key.HasKeys() && (command == "" || strings.HasSuffix(key.Source, " "+r.credentialsFile)):
		return awscredentials.Static(key.AccessKeyID, key.SecretAccessKey, key.SessionToken), nil
	case command != "" && runtime.GOOS == "windows":
		return r.fromProcess(p.Profile, "cmd.exe", "/C", command), nil
	case command != "":
		return r.fromProcess(p.Profile, "/bin/sh", "-c", command), nil
	}
	return nil, nil
}

func (r *Resolver) fromRole(p *config.SharedConfig) (_ provider, err error) {
	var signer provider
	switch {
	case p.Source != nil:
		signer, err = r.fromProfile(p.Source, true)
	case p.WebIdentityTokenFile != "":
		return r.assumeRole(p, nil), nil
	case strings.EqualFold(p.CredentialSource, "Environment"):
		signer, err = r.fromEnvironment()
	case strings.EqualFold(p.CredentialSource, "EcsContainer"):
		signer, err = r.fromContainer()
	case strings.EqualFold(p.CredentialSource, "Ec2InstanceMetadata"):
		signer, err = r.fromInstance()
	}
	if err == nil && signer == nil {
		err = fmt.Errorf("the profile %q has role_arn, and needs a source_profile with credentials, web_identity_token_file, "+
			"or the credential_source Environment, EcsContainer or Ec2InstanceMetadata", p.Profile)
	}
	if err != nil {
		return nil, err
	}
	return r.assumeRole(p, awscredentials.Cached(signer)), nil
}

// fromProcess runs a program that prints credentials as JSON. Errors never quote what it has printed, as
// those of AWS's package processcreds do.
func (r *Resolver) fromProcess(profileName, program string, args ...string) provider {
	return func(ctx context.Context) (credentials, error) {
		ctx, cancel := context.WithTimeout(ctx, processTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env, cmd.Stderr, cmd.WaitDelay = r.Environ, r.Stderr, time.Second
		text, err := cmd.Output()
		if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
			return credentials{}, fmt.Errorf("the program that gets the credentials of the profile %q failed: %w", profileName, err)
		}
		var printed struct {
			Version int
			awscredentials.Credentials
		}
		if json.Unmarshal(text, &printed) != nil || printed.Version != 1 {
			return credentials{}, fmt.Errorf(
				"the program that gets the credentials of the profile %q must print a JSON object with Version 1", profileName)
		}
		return printed.Credentials, nil
	}
}
