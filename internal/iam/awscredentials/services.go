package awscredentials

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/iam/auth"
)

const (
	requestTimeout   = 30 * time.Second
	instanceTimeout  = time.Second // outside EC2, nothing responds at the address of the metadata service
	maxResponseBytes = 1 << 20
	maxQuotedChars   = 300
)

// containerAgents are the addresses at which ECS and EKS serve credentials.
var containerAgents = []string{"169.254.170.2", "169.254.170.23", "fd00:ec2::23"}

// fetch returns the body of a response with the status 200. It follows no redirect.
func fetch(transport http.RoundTripper, request *http.Request, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(request.Context(), timeout)
	defer cancel()
	response, err := transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		return nil, fmt.Errorf("no response from %s: %w", request.URL.Host, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err != nil || response.StatusCode == http.StatusOK {
		return body, err
	}
	var refusal struct {
		Error struct{ Code, Message string }
	}
	if xml.Unmarshal(body, &refusal) == nil && refusal.Error.Code != "" {
		return nil, fmt.Errorf("%.*q", maxQuotedChars, refusal.Error.Code+": "+refusal.Error.Message)
	}
	return nil, fmt.Errorf("%s responded with the status %d", request.URL.Host, response.StatusCode)
}

// assumeRole gets the credentials of the profile's role from STS. If signer is nil, it presents the profile's web identity token.
func (r *Resolver) assumeRole(p profile, signer Provider) Provider {
	return func(ctx context.Context) (Credentials, error) {
		var response struct {
			Signed Credentials `xml:"AssumeRoleResult>Credentials"`
			Web    Credentials `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
		}
		body, err := r.callSTS(ctx, p, signer)
		if err == nil {
			err = xml.Unmarshal(body, &response)
		}
		if err != nil {
			return Credentials{}, fmt.Errorf("cannot assume the role %s: %w", p["role_arn"], err)
		}
		return cmp.Or(response.Signed, response.Web), nil
	}
}

func (r *Resolver) callSTS(ctx context.Context, p profile, signer Provider) ([]byte, error) {
	form := url.Values{
		"Action": {"AssumeRole"}, "Version": {"2011-06-15"}, "RoleArn": {p["role_arn"]},
		"RoleSessionName": {cmp.Or(p["role_session_name"], fmt.Sprint("cmq-import-", time.Now().Unix()))},
	}
	if seconds := p["duration_seconds"]; seconds != "" {
		form.Set("DurationSeconds", seconds)
	}
	if signer == nil {
		token, err := os.ReadFile(p["web_identity_token_file"]) // each time, because the platform replaces it
		if err != nil {
			return nil, err
		}
		form.Set("Action", "AssumeRoleWithWebIdentity")
		form.Set("WebIdentityToken", strings.TrimSpace(string(token)))
	} else if id := p["external_id"]; id != "" {
		form.Set("ExternalId", id)
	}
	body := form.Encode()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(r.sts, "/")+"/", strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if signer != nil {
		if err := signer.Sign(request, []byte(body), auth.Scope{Region: r.region, Service: "sts"}); err != nil {
			return nil, err
		}
	}
	return fetch(r.Transport, request, requestTimeout)
}

// Sign adds a signature of version 4 to a request with this body.
func (p Provider) Sign(request *http.Request, body []byte, scope auth.Scope) error {
	c, err := p(request.Context())
	if err == nil {
		c.Sign(request, body, scope)
	}
	return err
}

// Sign is like Provider.Sign.
func (c Credentials) Sign(request *http.Request, body []byte, scope auth.Scope) {
	if c.SessionToken != "" {
		request.Header.Set("X-Amz-Security-Token", c.SessionToken)
	}
	auth.SignSigV4(request, body, c.KeyID, c.Secret, scope, time.Now())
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

func (r *Resolver) fromContainer() (Provider, error) {
	address := r.Env("AWS_CONTAINER_CREDENTIALS_FULL_URI")
	if path := r.Env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"); path != "" {
		address = "http://" + containerAgents[0] + path
	}
	if u, err := url.Parse(address); err != nil || !protectsToken(u) {
		return nil, errors.New("the role of a container needs AWS_CONTAINER_CREDENTIALS_RELATIVE_URI, or AWS_CONTAINER_CREDENTIALS_FULL_URI " +
			"with https://, a loopback address or the address of the agent of ECS or EKS")
	}
	return func(ctx context.Context) (Credentials, error) {
		token := r.Env("AWS_CONTAINER_AUTHORIZATION_TOKEN")
		if file := r.Env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); file != "" {
			text, err := os.ReadFile(file)
			if err != nil {
				return Credentials{}, err
			}
			token = strings.TrimSpace(string(text))
		}
		c, err := parseRole(r.askMetadata(ctx, http.MethodGet, address, "Authorization", token, requestTimeout))
		if err != nil {
			return c, fmt.Errorf("cannot get the role of the container: %w", err)
		}
		return c, nil
	}, nil
}

const noCredentials = "the environment and the profile have none; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or choose a profile"

func (r *Resolver) fromInstance() (Provider, error) {
	if strings.EqualFold(r.Env("AWS_EC2_METADATA_DISABLED"), "true") {
		return nil, errors.New(noCredentials)
	}
	setting := func(name string) string {
		return cmp.Or(r.Env("AWS_"+strings.ToUpper(name)), r.profiles[r.selected][name])
	}
	endpoint := "http://169.254.169.254"
	if strings.EqualFold(setting("ec2_metadata_service_endpoint_mode"), "IPv6") {
		endpoint = "http://[fd00:ec2::254]"
	}
	endpoint = strings.TrimSuffix(cmp.Or(setting("ec2_metadata_service_endpoint"), endpoint), "/")
	needsToken := strings.EqualFold(setting("ec2_metadata_v1_disabled"), "true")
	return func(ctx context.Context) (Credentials, error) {
		c, err := parseRole(r.askInstance(ctx, endpoint, needsToken))
		if err != nil {
			return c, fmt.Errorf("%s (the role of an EC2 instance is not available either: %v)", noCredentials, err)
		}
		return c, nil
	}, nil
}

// askInstance returns the document with the credentials of the instance's role. Without a session token it tries version 1 of the service.
func (r *Resolver) askInstance(ctx context.Context, endpoint string, needsToken bool) ([]byte, error) {
	const tokenHeader = "X-Aws-Ec2-Metadata-Token"
	token, err := r.askMetadata(ctx, http.MethodPut, endpoint+"/latest/api/token", tokenHeader+"-Ttl-Seconds", "60", instanceTimeout)
	if err != nil && needsToken {
		return nil, err
	}
	roles := endpoint + "/latest/meta-data/iam/security-credentials/"
	name, err := r.askMetadata(ctx, http.MethodGet, roles, tokenHeader, string(token), instanceTimeout)
	if err != nil {
		return nil, err
	}
	return r.askMetadata(ctx, http.MethodGet, roles+strings.TrimSpace(string(name)), tokenHeader, string(token), instanceTimeout)
}

// askMetadata sends a request with one header, which is left out if its value is empty.
func (r *Resolver) askMetadata(ctx context.Context, method, address, header, value string, timeout time.Duration) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, address, nil)
	if err != nil {
		return nil, err
	}
	if value != "" {
		request.Header.Set(header, value)
	}
	return fetch(r.Direct, request, timeout)
}

// parseRole reads the response of a container's or an instance's service, unless the request has failed with err.
func parseRole(body []byte, err error) (Credentials, error) {
	var role struct {
		Credentials
		Token string
	}
	if err == nil && json.Unmarshal(body, &role) != nil {
		err = errors.New("the response is not a JSON object with credentials")
	}
	role.SessionToken = role.Token
	return role.Credentials, err
}
