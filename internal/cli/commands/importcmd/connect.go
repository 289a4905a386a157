package importcmd

import (
	"cmp"
	"crypto/tls"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

var (
	regionName   = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
	regionInHost = regexp.MustCompile(`(?:^|\.)sqs(?:-fips)?\.([a-z0-9-]+)\.(?:(?:vpce\.)?amazonaws\.com(?:\.cn)?|api\.aws)$`)
)

// connect sets the region and the two clients in s.config. It makes no request.
func (s *sqsImport) connect() (disconnect func(), err error) {
	source, err := sourceConfig(s.from, s.config.Region, s.app.Env)
	if err != nil {
		return nil, err
	}
	target, err := s.app.ResolveTarget()
	if err != nil {
		return nil, err
	}
	destination := sqsclient.Config{Name: "cmq", Region: source.Region, KeyID: target.SecretID, Secret: target.SecretKey}
	_, endpoints := target.ByProtocol()
	if len(endpoints) == 0 {
		return nil, exit.Usagef("an import is available only over HTTP; add --endpoint http://HOST:PORT")
	}
	for _, endpoint := range endpoints {
		u, err := url.Parse(endpoint)
		if err != nil {
			return nil, exit.UsageError{Text: err.Error()}
		}
		destination.Endpoints = append(destination.Endpoints, origin(u))
	}
	private, err := target.TLSConfig()
	if err != nil {
		return nil, exit.UsageError{Text: err.Error()}
	}
	toSource, toDestination := newTransport(nil), newTransport(private)
	source.Transport, destination.Transport = toSource, toDestination
	s.config.Region, s.config.Source, s.config.Destination = source.Region, sqsclient.New(source), sqsclient.New(destination)
	return func() {
		toSource.CloseIdleConnections()
		toDestination.CloseIdleConnections()
	}, nil
}

// sourceConfig checks --from and --region, and takes the credentials from the environment. AWS_ENDPOINT_URL is ignored, because it
// usually names cmq.
func sourceConfig(from, region string, env func(name string) string) (sqsclient.Config, error) {
	c := sqsclient.Config{Name: "the source", KeyID: env("AWS_ACCESS_KEY_ID"), Secret: env("AWS_SECRET_ACCESS_KEY"), SessionToken: env("AWS_SESSION_TOKEN")}
	u, err := url.Parse(from)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return c, exit.Usagef("--from %q is not of the form https://HOST or http://HOST:PORT", from)
	case u.User != nil:
		return c, exit.Usagef("--from must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "":
		return c, exit.Usagef("--from must be an endpoint without a path, such as %s; give the names of queues as arguments", origin(u))
	case c.KeyID == "" || c.Secret == "":
		return c, exit.Usagef("no credentials for the source: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_SESSION_TOKEN if they are temporary")
	}
	if match := regionInHost.FindStringSubmatch(u.Hostname()); match != nil {
		region = cmp.Or(region, match[1])
	}
	c.Endpoints, c.Region = []string{origin(u)}, cmp.Or(region, env("AWS_REGION"), env("AWS_DEFAULT_REGION"), "us-east-1")
	if !regionName.MatchString(c.Region) {
		return c, exit.Usagef("%q is not a region; give one such as --region eu-west-1", c.Region)
	}
	return c, nil
}

func origin(u *url.URL) string { return u.Scheme + "://" + strings.ToLower(u.Host) }

func newTransport(private *tls.Config) *http.Transport {
	return &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: private, MaxIdleConnsPerHost: maxConcurrency}
}
