package awsconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sso"
	"github.com/aws/aws-sdk-go-v2/service/ssooidc"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/opencmq/cmq/internal/base/httpclient"
)

const (
	requestTimeout  = 30 * time.Second
	instanceTimeout = time.Second // outside EC2, nothing responds at the address of the metadata service
	roleDuration    = time.Hour   // the default of STS; AWS's module would ask for 15 minutes
)

// containerAgents are the addresses at which ECS and EKS serve credentials.
var containerAgents = []string{"169.254.170.2", "169.254.170.23", "fd00:ec2::23"}

// fromSDK converts a provider of AWS's module. Its errors begin with the text failure.
func fromSDK(source aws.CredentialsProvider, failure string) provider {
	return func(ctx context.Context) (credentials, error) {
		c, err := source.Retrieve(ctx)
		if err != nil {
			return credentials{}, fmt.Errorf("%s: %w", failure, err)
		}
		return credentials{KeyID: c.AccessKeyID, Secret: c.SecretAccessKey, SessionToken: c.SessionToken, Expiration: c.Expires}, nil
	}
}

// endpoint returns the endpoint that is configured for one service, or nil. The endpoint_url of a profile counts only
// beside a role; otherwise it may name cmq, which must not get the token of a role in the environment.
func (r *Resolver) endpoint(service string) *string {
	address := cmp.Or(r.Env("AWS_ENDPOINT_URL_"+strings.ToUpper(service)), r.profile.Services.ServiceValues[service]["endpoint_url"])
	if address == "" && r.profile.RoleARN != "" && !r.usesTokenOfEnvironment() {
		address = r.profile.BaseEndpoint
	}
	if address == "" {
		return nil
	}
	return &address
}

// tokenFile is the path of a token. It is read at each use, because the platform replaces it.
type tokenFile string

// GetToken implements endpointcreds.AuthTokenProvider.
func (f tokenFile) GetToken() (string, error) {
	text, err := os.ReadFile(string(f))
	return strings.TrimSpace(string(text)), err
}

// GetIdentityToken implements stscreds.IdentityTokenRetriever.
func (f tokenFile) GetIdentityToken() ([]byte, error) {
	token, err := f.GetToken()
	return []byte(token), err
}

// assumeRole gets the credentials of the profile's role from STS. If signer is nil, it presents the web identity token.
func (r *Resolver) assumeRole(p *config.SharedConfig, signer provider) provider {
	options := sts.Options{
		Region: r.region, BaseEndpoint: cmp.Or(r.endpoint("sts"), &r.sts), HTTPClient: httpclient.New(r.proxied, requestTimeout),
	}
	session := cmp.Or(p.RoleSessionName, fmt.Sprint("cmq-import-", time.Now().Unix()))
	duration, failure := aws.ToDuration(p.RoleDurationSeconds), "cannot assume the role "+p.RoleARN
	if signer == nil {
		configure := func(o *stscreds.WebIdentityRoleOptions) { o.RoleSessionName, o.Duration = session, duration }
		token := tokenFile(r.expandHome(p.WebIdentityTokenFile))
		return fromSDK(stscreds.NewWebIdentityRoleProvider(stsClient{sts.New(options)}, p.RoleARN, token, configure), failure)
	}
	options.Credentials = aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
		c, err := signer(ctx)
		return aws.Credentials{AccessKeyID: c.KeyID, SecretAccessKey: c.Secret, SessionToken: c.SessionToken}, err
	})
	return fromSDK(stscreds.NewAssumeRoleProvider(stsClient{sts.New(options)}, p.RoleARN, func(o *stscreds.AssumeRoleOptions) {
		o.RoleSessionName, o.Duration = session, cmp.Or(duration, roleDuration)
		if p.ExternalID != "" {
			o.ExternalID = &p.ExternalID
		}
	}), failure)
}

// fromSSO uses the token that aws sso login has saved.
func (r *Resolver) fromSSO(p *config.SharedConfig) (provider, error) {
	session := cmp.Or(p.SSOSession, &config.SSOSession{Name: p.SSOStartURL, SSORegion: p.SSORegion, SSOStartURL: p.SSOStartURL})
	path, err := ssocreds.StandardCachedTokenFilepath(session.Name)
	if err != nil {
		return nil, err
	}
	path = r.expandHome("~/.aws/sso/cache/" + filepath.Base(path))
	client := httpclient.New(r.proxied, requestTimeout)
	portal := sso.New(sso.Options{Region: session.SSORegion, BaseEndpoint: r.endpoint("sso"), HTTPClient: client})
	return fromSDK(ssocreds.New(portal, p.SSOAccountID, p.SSORoleName, session.SSOStartURL, func(o *ssocreds.Options) {
		o.CachedTokenFilepath = path
		if p.SSOSession != nil {
			options := ssooidc.Options{Region: session.SSORegion, BaseEndpoint: r.endpoint("sso_oidc"), HTTPClient: client}
			o.SSOTokenProvider = ssocreds.NewSSOTokenProvider(ssooidc.New(options), path)
		}
	}), fmt.Sprintf("single sign-on failed (to sign in, run: aws sso login --profile %q)", p.Profile)), nil
}

func (r *Resolver) inContainer() bool {
	return r.Env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")+r.Env("AWS_CONTAINER_CREDENTIALS_FULL_URI") != ""
}

// protectsToken reports whether the authorization token of the container may be sent to a URL.
func protectsToken(u *url.URL) bool {
	host := u.Hostname()
	address, _ := netip.ParseAddr(host)
	return u.Scheme == "https" || u.Scheme == "http" && (host == "localhost" || address.IsLoopback() || slices.Contains(containerAgents, host))
}

func (r *Resolver) fromContainer() (provider, error) {
	address := r.Env("AWS_CONTAINER_CREDENTIALS_FULL_URI")
	if path := r.Env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"); path != "" {
		address = "http://" + containerAgents[0] + path
	}
	if u, err := url.Parse(address); err != nil || !protectsToken(u) {
		return nil, errors.New("the role of a container needs AWS_CONTAINER_CREDENTIALS_RELATIVE_URI, or AWS_CONTAINER_CREDENTIALS_FULL_URI " +
			"with https://, a loopback address or the address of the agent of ECS or EKS")
	}
	return fromSDK(endpointcreds.New(address, func(o *endpointcreds.Options) {
		o.HTTPClient, o.AuthorizationToken = httpclient.New(r.direct, requestTimeout), r.Env("AWS_CONTAINER_AUTHORIZATION_TOKEN")
		if file := r.Env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); file != "" {
			o.AuthorizationTokenProvider = tokenFile(file)
		}
	}), "cannot get the role of the container"), nil
}

const noCredentials = "the environment and the profile have none; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or choose a profile"

func (r *Resolver) fromInstance() (provider, error) {
	if strings.EqualFold(r.Env("AWS_EC2_METADATA_DISABLED"), "true") {
		return nil, errors.New(noCredentials)
	}
	needsToken := aws.ToBool(r.profile.EC2IMDSv1Disabled)
	if value := r.Env("AWS_EC2_METADATA_V1_DISABLED"); value != "" {
		needsToken = strings.EqualFold(value, "true")
	}
	var mode imds.EndpointModeState
	if err := mode.SetFromString(r.Env("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE")); err != nil {
		return nil, err
	}
	client := imds.New(imds.Options{
		ClientEnableState: imds.ClientEnabled,
		Endpoint:          cmp.Or(r.Env("AWS_EC2_METADATA_SERVICE_ENDPOINT"), r.profile.EC2IMDSEndpoint),
		EndpointMode:      cmp.Or(mode, r.profile.EC2IMDSEndpointMode),
		EnableFallback:    aws.BoolTernary(!needsToken),
		HTTPClient:        httpclient.New(r.direct, instanceTimeout),
		Retryer:           aws.NopRetryer{},
	})
	role := ec2rolecreds.New(func(o *ec2rolecreds.Options) { o.Client = client })
	return fromSDK(role, noCredentials+". The role of an EC2 instance is not available either"), nil
}
