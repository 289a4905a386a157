package awscredentials

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"
)

// processTimeout leaves a user time to enter a one-time password.
const processTimeout = 2 * time.Minute

// Config is the environment in which credentials are looked for.
type Config struct {
	Env     func(name string) string
	Environ []string  // of the programs that print credentials
	Stderr  io.Writer // of those programs
	Profile string    // if not empty, it overrides the credentials and the profile in the environment

	Transport http.RoundTripper // to STS
	Direct    http.RoundTripper // to the services of the container and the instance; it must use no proxy
}

// Resolver has read the shared files.
type Resolver struct {
	Config
	profiles map[string]profile
	selected string // the name of the profile

	sts, region string
}

// NewResolver reads the shared files. It fails if a profile was named and does not exist.
func NewResolver(config Config) (*Resolver, error) {
	r := &Resolver{Config: config, selected: cmp.Or(config.Profile, config.Env("AWS_PROFILE"), config.Env("AWS_DEFAULT_PROFILE"), "default")}
	var err error
	r.profiles, err = readProfiles(r.Env)
	if r.Profile == "" && r.Env("AWS_ACCESS_KEY_ID") != "" {
		return r, nil // the files can only add the region
	}
	if err == nil && r.profiles[r.selected] == nil && r.selected != "default" {
		err = missingProfile(r.selected)
	}
	return r, err
}

func missingProfile(name string) error {
	return fmt.Errorf("there is no profile %q in ~/.aws/config or ~/.aws/credentials, or in the files that AWS_CONFIG_FILE and "+
		"AWS_SHARED_CREDENTIALS_FILE name", name)
}

// Region returns the region in the environment or in the profile, or "".
func (r *Resolver) Region() string {
	return cmp.Or(r.Env("AWS_REGION"), r.Env("AWS_DEFAULT_REGION"), r.profiles[r.selected]["region"])
}

// Provider chooses the source of credentials, and makes no request. Roles are assumed at AWS_ENDPOINT_URL_STS, or else at the endpoint sts.
func (r *Resolver) Provider(sts, region string) (Provider, error) {
	r.sts, r.region = cmp.Or(r.Env("AWS_ENDPOINT_URL_STS"), sts), region
	fetch, err := r.choose()
	if err != nil {
		return nil, err
	}
	return (&cache{fetch: fetch}).get, nil
}

func (r *Resolver) choose() (Provider, error) {
	switch {
	case r.Profile != "":
	case r.Env("AWS_ACCESS_KEY_ID") != "":
		return r.fromEnvironment()
	case r.Env("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		if r.Env("AWS_ROLE_ARN") == "" {
			return nil, errors.New("AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not")
		}
		return r.assumeRole(profile{
			"role_arn": r.Env("AWS_ROLE_ARN"), "role_session_name": r.Env("AWS_ROLE_SESSION_NAME"),
			"web_identity_token_file": r.Env("AWS_WEB_IDENTITY_TOKEN_FILE"),
		}, nil), nil
	}
	fetch, err := r.fromProfile(r.selected, nil)
	switch {
	case fetch != nil || err != nil:
		return fetch, err
	case r.inContainer():
		return r.fromContainer()
	}
	return r.fromInstance()
}

func (r *Resolver) fromEnvironment() (Provider, error) {
	id, secret := r.Env("AWS_ACCESS_KEY_ID"), r.Env("AWS_SECRET_ACCESS_KEY")
	if id == "" || secret == "" {
		return nil, errors.New("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must both be set")
	}
	return Static(id, secret, r.Env("AWS_SESSION_TOKEN")), nil
}

// fromProfile returns nil if the profile has no credentials. chain has the profiles whose source_profile has led to it.
func (r *Resolver) fromProfile(name string, chain []string) (Provider, error) {
	p := r.profiles[name]
	hasKey := p["aws_access_key_id"] != ""
	// A profile with a role and a key stands for the key when it is a source, so that it can be its own source.
	assumesRole := p["role_arn"] != "" && (len(chain) == 0 || !hasKey)
	switch {
	case assumesRole && p["mfa_serial"] != "", !assumesRole && p["sso_session"]+p["sso_start_url"]+p["login_session"] != "":
		// The AWS CLI keeps these logins, and asks for one-time passwords.
		return r.fromProcess(name, "aws", "configure", "export-credentials", "--profile", name, "--format", "process"), nil
	case assumesRole:
		return r.fromRole(name, chain)
	case hasKey:
		return Static(p["aws_access_key_id"], p["aws_secret_access_key"], p["aws_session_token"]), nil
	case p["credential_process"] != "" && runtime.GOOS == "windows":
		return r.fromProcess(name, "cmd.exe", "/C", p["credential_process"]), nil
	case p["credential_process"] != "":
		return r.fromProcess(name, "/bin/sh", "-c", p["credential_process"]), nil
	}
	return nil, nil
}

func (r *Resolver) fromRole(name string, chain []string) (_ Provider, err error) {
	p := r.profiles[name]
	var signer Provider
	switch source := p["source_profile"]; {
	case slices.Contains(chain, name):
		return nil, fmt.Errorf("source_profile forms a cycle: %s", strings.Join(append(chain, name), ", "))
	case source != "" && r.profiles[source] == nil:
		return nil, missingProfile(source)
	case source != "":
		signer, err = r.fromProfile(source, append(chain, name))
	case p["web_identity_token_file"] != "":
		return r.assumeRole(p, nil), nil
	case p["credential_source"] == "Environment":
		signer, err = r.fromEnvironment()
	case p["credential_source"] == "EcsContainer":
		signer, err = r.fromContainer()
	case p["credential_source"] == "Ec2InstanceMetadata":
		signer, err = r.fromInstance()
	}
	if err == nil && signer == nil {
		err = fmt.Errorf("the profile %q has role_arn, and needs a source_profile with credentials, web_identity_token_file, "+
			"or the credential_source Environment, EcsContainer or Ec2InstanceMetadata", name)
	}
	if err != nil {
		return nil, err
	}
	return r.assumeRole(p, (&cache{fetch: signer}).get), nil
}

// fromProcess runs a program that prints credentials as JSON. Errors never quote what it has printed.
func (r *Resolver) fromProcess(profileName, program string, args ...string) Provider {
	return func(ctx context.Context) (Credentials, error) {
		ctx, cancel := context.WithTimeout(ctx, processTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env, cmd.Stderr, cmd.WaitDelay = r.Environ, r.Stderr, time.Second
		text, err := cmd.Output()
		if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
			return Credentials{}, fmt.Errorf("the program that gets the credentials of the profile %q failed: %w", profileName, err)
		}
		var printed struct {
			Version int
			Credentials
		}
		if json.Unmarshal(text, &printed) != nil || printed.Version != 1 {
			return Credentials{}, fmt.Errorf("the program that gets the credentials of the profile %q must print a JSON object with Version 1", profileName)
		}
		return printed.Credentials, nil
	}
}
