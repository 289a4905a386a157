package importcmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/awsconfig"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

// maxIdleConnections keeps a connection for the poll of each queue.
const maxIdleConnections = 4096

var (
	regionName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
	// amazonHost matches an endpoint of SQS at Amazon, with its FIPS suffix, its region and its domain.
	amazonHost = regexp.MustCompile(`(?:^|\.)sqs(-fips)?\.([a-z0-9-]+)\.(?:vpce\.)?(amazonaws\.com(?:\.cn)?|api\.aws)$`)
)

// source has the endpoints of the source's services, and its region.
type source struct{ sqs, sns, sts, region string }

// locate checks --from, --sns-from and --region. Amazon has an endpoint for each service; any other source is expected to have one for all.
// AWS_ENDPOINT_URL and its forms for SQS and SNS are ignored, because they usually name cmq.
func (s *sqsImport) locate(defaultRegion string) (source, error) {
	u, err := parseEndpoint("--from", s.from)
	if err != nil {
		return source{}, err
	}
	at := source{sqs: origin(u), sns: origin(u), sts: origin(u)}
	if match := amazonHost.FindStringSubmatch(strings.ToLower(u.Hostname())); match != nil {
		defaultRegion = match[2]
		at.sns = "https://sns" + match[1] + "." + match[2] + "." + match[3]
		at.sts = "https://sts" + match[1] + "." + match[2] + "." + match[3]
	}
	at.region = cmp.Or(s.config.Region, defaultRegion, "us-east-1")
	if !regionName.MatchString(at.region) {
		return at, exit.Usagef("%q is not a region; give one such as --region eu-west-1", at.region)
	}
	if s.snsFrom == "" {
		return at, nil
	}
	u, err = parseEndpoint("--sns-from", s.snsFrom)
	if err == nil {
		at.sns = origin(u)
	}
	return at, err
}

func parseEndpoint(flag, text string) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return nil, exit.Usagef("%s %q is not of the form https://HOST or http://HOST:PORT", flag, text)
	case u.User != nil:
		return nil, exit.Usagef("%s must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give --profile", flag)
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "":
		return nil, exit.Usagef("%s must be an endpoint without a path, such as %s; give the names of queues as arguments", flag, origin(u))
	}
	return u, nil
}

// connectSource sets the region and the clients of the source in s.config. It fetches the credentials, and makes no other request.
func (s *sqsImport) connectSource(ctx context.Context) error {
	resolver, err := awsconfig.NewResolver(ctx, awsconfig.Config{
		Env: s.app.Env, Environ: s.app.Environ, Stderr: s.app.Stderr, Profile: s.profile,
	})
	if err != nil {
		return exit.Usagef("no credentials for the source: %v", err)
	}
	at, err := s.locate(resolver.Region())
	if err != nil {
		return err
	}
	credentials, err := resolver.Provider(at.sts, at.region)
	if err == nil {
		_, err = credentials(ctx)
	}
	if err != nil {
		return cmp.Or(ctx.Err(), exit.Usagef("no credentials for the source: %v", err))
	}
	transport := s.newTransport(resolver.TLS())
	connect := func(endpoint string) *sqsclient.Client {
		return sqsclient.New(sqsclient.Config{
			Name: "the source", Endpoints: []string{endpoint}, Region: at.region, Credentials: credentials, Transport: transport,
		})
	}
	s.config.Region, s.config.Source = at.region, connect(at.sqs)
	if !s.skipTopics {
		s.config.SourceTopics, s.config.RequireTopics = connect(at.sns), s.snsFrom != ""
	}
	return nil
}

// readLimits gives the plan the limits that only cmq's own API shows. A limit that cannot be read is not foreseen; the requests of the plan
// report it if cmq cannot be used at all.
func (s *sqsImport) readLimits(ctx context.Context, c *client.Client) error {
	s.config.Room = func(ctx context.Context, queue string) (int64, bool) {
		a, err := c.Queue(queue).Attributes(ctx)
		if err != nil {
			return 0, false
		}
		return max(0, a.MaxMsgHeapNum-a.ActiveMsgNum-a.InactiveMsgNum-a.DelayMsgNum), true
	}
	dry, err := s.app.Client(client.WithDryRun())
	if err != nil {
		return err
	}
	defer dry.Close()
	err = dry.Call(ctx, "Limits", nil, &s.config.Limits)
	if exit.Code(err) == exit.Unreachable {
		return fmt.Errorf("cannot read the limits of cmq: %w", err)
	}
	return ctx.Err()
}

func origin(u *url.URL) string { return u.Scheme + "://" + strings.ToLower(u.Host) }

func (s *sqsImport) newTransport(private *tls.Config) *http.Transport {
	transport := httpclient.Transport(httpclient.Options{Proxy: true, TLS: private, IdleConnections: maxIdleConnections})
	s.transports = append(s.transports, transport)
	return transport
}
