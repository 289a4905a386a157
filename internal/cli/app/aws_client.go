package app

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/url"
	"strings"

	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
)

// AWSClient returns a client for the SQS and SNS front ends of the command's cluster. It makes no request.
func (a *App) AWSClient(region string, newTransport func(*tls.Config) *http.Transport) (*sqsclient.Client, error) {
	target, err := a.ResolveTarget()
	if err != nil {
		return nil, err
	}
	config := sqsclient.Config{Region: region}
	config.Credentials = func(ctx context.Context) (awscredentials.Credentials, error) {
		c, err := a.Credentials(ctx, &target)
		return awscredentials.Credentials{KeyID: c.SecretID, Secret: c.SecretKey}, err
	}
	return NewAWSClient(&target, config, newTransport)
}

// NewAWSClient completes config with the HTTP endpoints and the TLS files of a target, and returns the client.
func NewAWSClient(target *connection.Target, config sqsclient.Config, newTransport func(*tls.Config) *http.Transport) (*sqsclient.Client, error) {
	config.Name = "cmq"
	_, endpoints := target.ByProtocol()
	if len(endpoints) == 0 {
		return nil, exit.Usagef("this command is available only over HTTP; add --endpoint http://HOST:PORT")
	}
	for _, endpoint := range endpoints {
		u, err := url.Parse(endpoint)
		if err != nil {
			return nil, exit.UsageError{Text: err.Error()}
		}
		config.Endpoints = append(config.Endpoints, u.Scheme+"://"+strings.ToLower(u.Host))
	}
	private, err := target.TLSConfig()
	if err != nil {
		return nil, exit.UsageError{Text: err.Error()}
	}
	config.Transport = newTransport(private)
	return sqsclient.New(config), nil
}
