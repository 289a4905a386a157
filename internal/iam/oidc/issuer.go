package oidc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	gooidc "github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/opencmq/cmq/internal/base/bom"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/httpclient"
)

// Limits on what a node fetches from an issuer.
const (
	fetchTimeout     = 3 * time.Second // for each request; two of them end before a client gives up
	maxDocumentBytes = 1 << 20
	maxKeys          = 100 // a token without a key id is tried with each
)

// Issuer is one configured issuer.
type Issuer struct {
	Config
	clock     clock.Clock
	discovery *cache[Discovery]
	keys      *cache[[]jose.JSONWebKey]
	checked   atomic.Pointer[checkResult] // nil unless Watch has checked the issuer, and it is still in use
}

func newIssuer(config Config, c clock.Clock) *Issuer {
	i := &Issuer{Config: config, clock: c}
	i.discovery, i.keys = newCache(c, i.fetchDiscovery), newCache(c, i.fetchKeys)
	return i
}

// Discovery has the addresses in an issuer's discovery document. Each is empty or has passed CheckURL.
type Discovery struct {
	Issuer              string `json:"issuer"`
	Keys                string `json:"jwks_uri"`
	Authorization       string `json:"authorization_endpoint"`
	Token               string `json:"token_endpoint"`
	DeviceAuthorization string `json:"device_authorization_endpoint"`
	EndSession          string `json:"end_session_endpoint"`
	UserInfo            string `json:"userinfo_endpoint"` // checked when it is used, because most sign-ins do not need it

	AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
}

// Discover returns the issuer's discovery document. The error wraps ErrUnreachable.
func (i *Issuer) Discover(ctx context.Context) (*Discovery, error) {
	d, err := i.discovery.get(ctx, false)
	if d == nil {
		return nil, i.unreachable(err)
	}
	return d, nil
}

func (i *Issuer) unreachable(cause error) error {
	if errors.Is(cause, ErrUnreachable) {
		return cause
	}
	return fmt.Errorf("%w: %s: %w", ErrUnreachable, i.Name, cause)
}

// verifySignature decodes the claims if a key of the issuer has signed the token. If no cached key has, the issuer may have a new one.
func (i *Issuer) verifySignature(ctx context.Context, token *jwt.JSONWebToken, claims ...any) error {
	id := token.Headers[0].KeyID
	for _, refresh := range []bool{false, true} {
		keys, err := i.keys.get(ctx, refresh)
		if keys == nil || refresh && err != nil && !hasKey(*keys, id) {
			return i.unreachable(err)
		}
		for _, key := range *keys {
			fits := (id == "" || key.KeyID == id) && (key.Algorithm == "" || key.Algorithm == token.Headers[0].Algorithm)
			if fits && token.Claims(key.Key, claims...) == nil {
				return nil
			}
		}
	}
	return invalid("no key of issuer %s verifies its signature", i.Name)
}

func hasKey(keys []jose.JSONWebKey, id string) bool {
	return len((&jose.JSONWebKeySet{Keys: keys}).Key(id)) > 0
}

func (i *Issuer) fetchDiscovery(ctx context.Context) (d Discovery, err error) {
	data, err := i.download(ctx, i.discoveryURL())
	if err != nil {
		return d, err
	}
	if json.Unmarshal(data, &d) != nil || d.Issuer != i.URL {
		return d, fmt.Errorf("%s is not the discovery document of %s; it names the issuer %.100q", i.discoveryURL(), i.URL, d.Issuer)
	}
	for _, address := range []string{d.Keys, d.Authorization, d.Token, d.DeviceAuthorization, d.EndSession} {
		// Issuers for workloads have placeholders such as urn:kubernetes:programmatic_authorization, which no client can contact.
		if err := CheckURL(address); err != nil && address != "" && !strings.HasPrefix(address, "urn:") {
			return d, fmt.Errorf("in the discovery document, %w", err)
		}
	}
	return d, nil
}

// fetchKeys returns the public signing keys. It skips other entries, so that a key of a new type does not invalidate the rest.
func (i *Issuer) fetchKeys(ctx context.Context) (keys []jose.JSONWebKey, err error) {
	data, err := i.readKeySet(ctx)
	if err != nil {
		return nil, err
	}
	var set struct{ Keys []json.RawMessage }
	if json.Unmarshal(data, &set) != nil || set.Keys == nil || len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("its keys are not a JSON Web Key Set of at most %d keys", maxKeys)
	}
	for _, entry := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(entry) == nil && key.IsPublic() && key.Use != "enc" {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

func (i *Issuer) readKeySet(ctx context.Context) ([]byte, error) {
	switch {
	case i.KeysFile != "":
		return bom.ReadFile(i.KeysFile)
	case i.KeysURL != "":
		return i.download(ctx, i.KeysURL)
	}
	d, err := i.Discover(ctx)
	if err != nil {
		return nil, err
	}
	return i.download(ctx, d.Keys)
}

func (i *Issuer) download(ctx context.Context, address string) ([]byte, error) {
	client, err := i.httpClient(fetchTimeout)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	token, err := readSecret(i.TokenFile)
	if err != nil {
		return nil, err
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s has answered with status %d", address, response.StatusCode)
	}
	return io.ReadAll(io.LimitReader(response.Body, maxDocumentBytes))
}

// httpClient returns a client for requests to the issuer. It keeps no connections, and follows no redirect, which could lead to plaintext.
func (i *Issuer) httpClient(timeout time.Duration) (*http.Client, error) {
	config := new(tls.Config)
	if i.CAFile != "" {
		certificates, err := bom.ReadFile(i.CAFile)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(certificates) {
			return nil, fmt.Errorf("%s contains no certificate in PEM format", i.CAFile)
		}
	}
	transport := httpclient.Transport(httpclient.Options{Proxy: true, TLS: config, SetupTimeout: timeout})
	return httpclient.New(transport, timeout), nil
}

// withHTTPClient returns a context with which the libraries use httpClient.
func (i *Issuer) withHTTPClient(ctx context.Context, timeout time.Duration) (context.Context, error) {
	client, err := i.httpClient(timeout)
	if err != nil {
		return nil, err
	}
	client.Transport = boundedTransport{client.Transport}
	return gooidc.ClientContext(ctx, client), nil
}

// boundedTransport limits the size of responses, which go-oidc does not.
type boundedTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t boundedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxDocumentBytes)
	}
	return response, err
}

// LoginClientSecret returns the content of Config.LoginClientSecretFile, or "" if there is none. Anyone may learn it.
func (i *Issuer) LoginClientSecret() (string, error) {
	public, err := readSecret(i.LoginClientSecretFile)
	if private, _ := i.ClientSecret(); public != "" && public == private {
		return "", errors.New("login_client_secret_file has the console's secret, which must not become public")
	}
	return public, err
}

// ClientSecret returns the content of Config.ClientSecretFile, or "" if there is none.
func (i *Issuer) ClientSecret() (string, error) { return readSecret(i.ClientSecretFile) }

func readSecret(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	data, err := bom.ReadFile(path)
	return strings.TrimSpace(string(data)), err
}
