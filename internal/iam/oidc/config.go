package oidc

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// Config is one entry of the setting auth.issuers. It contains no secret, only the names of files. The files are read when they are needed,
// so they can be replaced without a restart.
type Config struct {
	Name string `json:"name"` // in trust rules
	URL  string `json:"url"`  // the claim iss of its tokens

	// At most one of these replaces the discovery document below URL as the source of the keys.
	DiscoveryURL string `json:"discovery_url,omitempty"`
	KeysURL      string `json:"keys_url,omitempty"`
	KeysFile     string `json:"keys_file,omitempty"`

	CAFile    string `json:"ca_file,omitempty"`    // replaces the system's certificate authorities
	TokenFile string `json:"token_file,omitempty"` // a bearer token for fetching the discovery document and the keys
	NameClaim string `json:"name_claim,omitempty"` // names the subject in audit records and traces; no rule depends on it

	// These are for single sign-on.
	ClientID         string   `json:"client_id,omitempty"` // of the console
	ClientSecretFile string   `json:"client_secret_file,omitempty"`
	LoginClientID    string   `json:"login_client_id,omitempty"` // of cmq login
	Scopes           []string `json:"scopes,omitempty"`
	ConsoleURL       string   `json:"console_url,omitempty"` // where browsers reach the console, if a proxy changes its host or path

	// LoginClientSecretFile is for providers such as Google, which give a secret even to programs on people's machines. The nodes
	// publish it.
	LoginClientSecretFile string `json:"login_client_secret_file,omitempty"`
}

// PublicClientID returns the client of cmq login, or "" if the issuer has none.
func (c *Config) PublicClientID() string {
	if c.ClientSecretFile != "" {
		return c.LoginClientID
	}
	return cmp.Or(c.LoginClientID, c.ClientID)
}

// isClient reports whether id is one of cmq's own clients at the issuer.
func (c *Config) isClient(id string) bool {
	return id != "" && (id == c.ClientID || id == c.LoginClientID)
}

// Check returns the first mistake in the entry. It does not read files or contact the issuer.
func (c *Config) Check() error {
	switch {
	case !api.ValidUserName(c.Name):
		return errors.New("name must have 1 to 64 letters, digits and characters of +=,.@_-, and not only digits")
	case c.URL == "":
		return errors.New("url is missing; give the claim iss of the issuer's tokens")
	case c.DiscoveryURL != "" && c.KeysURL+c.KeysFile != "", c.KeysURL != "" && c.KeysFile != "":
		return errors.New("give only one of discovery_url, keys_url and keys_file")
	case c.ClientSecretFile != "" && c.ClientID == "":
		return errors.New("client_secret_file needs client_id")
	case c.LoginClientSecretFile != "" && (c.LoginClientID == "" || c.LoginClientID == c.ClientID):
		return errors.New("login_client_secret_file needs a login_client_id other than client_id, because its secret is public")
	case c.ConsoleURL != "" && (CheckURL(c.ConsoleURL) != nil || strings.ContainsAny(c.ConsoleURL, "?#")):
		return errors.New("console_url must have the form https://HOST/PATH; http:// is allowed only for a loopback address")
	case c.KeysFile != "" && c.ClientID+c.LoginClientID == "": // single sign-on needs the discovery document
		return nil
	}
	return CheckURL(cmp.Or(c.KeysURL, c.discoveryURL()))
}

func (c *Config) discoveryURL() string {
	return cmp.Or(c.DiscoveryURL, strings.TrimSuffix(c.URL, "/")+"/.well-known/openid-configuration")
}

// CheckURL refuses an address at which keys or tokens could be read or replaced on the way.
func CheckURL(address string) error {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.User != nil {
		return fmt.Errorf("%.200q is not a URL of the form https://HOST/PATH", api.MaskURL(address))
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // the zero value for a name
	if u.Scheme != "https" && (u.Scheme != "http" || !ip.IsLoopback() && u.Hostname() != "localhost") {
		return fmt.Errorf("%.200q must begin with https://; http:// is allowed only for a loopback address", api.MaskURL(address))
	}
	return nil
}
