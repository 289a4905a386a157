// Package kube has the steps that the Helm chart runs inside Kubernetes: the rolling restart of the pods, the preparation of an
// upgrade or a restore, the creation of the secret, and the lookup of a machine's zone.
// The commands below "cmq kubernetes" call it.
//
// It needs only a few requests of the Kubernetes API, so it sends them itself instead of adding client-go and its modules to the server.
package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/bom"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// ServiceAccountDir is where Kubernetes mounts the credentials of a pod.
const ServiceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// secretVariable names the file with the cluster secret.
const secretVariable = "CMQ_CLUSTER_SECRET_FILE"

const (
	requestTimeout = 15 * time.Second
	maxResponse    = 16 << 20
)

// Client sends requests to the Kubernetes API, and to the admin addresses of the pods.
type Client struct {
	server    string // URL of the API server
	namespace string
	tokenFile string // is read for each request, because the kubelet replaces the token
	http      *http.Client
	toPods    http.RoundTripper
	secret    *secret.Ring // the cluster secret; nil in the steps that do not need it
}

// InCluster returns the client for a process in a pod. env looks up environment variables, and dir has the credentials of the
// service account.
func InCluster(env func(string) string, dir string) (*Client, error) {
	host, port := env("KUBERNETES_SERVICE_HOST"), env("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set; this command runs only in a pod of the Helm chart")
	}
	namespace, namespaceErr := os.ReadFile(filepath.Join(dir, "namespace"))
	ca, caErr := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err := errors.Join(namespaceErr, caErr); err != nil {
		return nil, fmt.Errorf("the pod has no service account credentials: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s has no certificate", filepath.Join(dir, "ca.crt"))
	}
	var ring *secret.Ring
	if file := env(secretVariable); file != "" {
		var err error
		ring, err = secret.Read(file)
		if err != nil {
			return nil, err
		}
	}
	return &Client{
		server: "https://" + net.JoinHostPort(host, port), namespace: strings.TrimSpace(string(namespace)), tokenFile: filepath.Join(dir, "token"),
		http:   httpclient.New(httpclient.Transport(httpclient.Options{TLS: &tls.Config{RootCAs: roots}}), requestTimeout),
		toPods: httpclient.Transport(httpclient.Options{Dial: dialPod}), secret: ring,
	}, nil
}

// Zone returns the zone of a machine, or "" if the machine has none.
func (c *Client) Zone(ctx context.Context, machine string) (string, error) {
	var node struct{ Metadata metadata }
	if err := c.api(ctx, http.MethodGet, "/api/v1/nodes/"+machine, nil, &node); err != nil {
		return "", fmt.Errorf("reading the zone of machine %s: %w", machine, err)
	}
	return node.Metadata.Labels["topology.kubernetes.io/zone"], nil
}

// statusError is a response of the API server with a status other than 2xx.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return fmt.Sprintf("%s (status %d)", e.text, e.status) }

func hasStatus(err error, statuses ...int) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && slices.Contains(statuses, e.status)
}

// api sends a request to the API server. request and response are encoded as JSON, and may be nil.
func (c *Client) api(ctx context.Context, method, path string, request, response any) error {
	token, err := bom.ReadFile(c.tokenFile)
	if err != nil {
		return err
	}
	var body []byte
	if request != nil {
		if body, err = json.Marshal(request); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.server+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	return c.do(req, response)
}

// admin returns a client for the admin address of a pod.
func (c *Client) admin(p *pod) *adminapi.Client {
	client := &adminapi.Client{URL: "http://" + p.adminAddress(), Timeout: requestTimeout, Transport: c.toPods}
	if c.secret != nil {
		client.Credentials = adminapi.Credentials{ID: adminapi.SecretID, Key: c.secret.Key(adminapi.SecretUse)}
	}
	return client
}

// dialPod uses TLS if the pod offers it, because during a rollout some pods may require TLS while others have none.
// Like the kubelet's probes, it does not verify the certificate, which cannot name the pod's IP address. The requests
// only read, and a signature does not reveal the secret.
func dialPod(ctx context.Context, _, address string) (net.Conn, error) {
	return adminapi.DialPreferringTLS(ctx, address, &tls.Config{InsecureSkipVerify: true}, func() {})
}

func (c *Client) do(req *http.Request, response any) error {
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	switch {
	case err != nil:
		return err
	case resp.StatusCode/100 != 2:
		status := struct{ Message string }{strings.TrimSpace(string(body))}
		_ = json.Unmarshal(body, &status) // a proxy may respond with plain text
		return &statusError{resp.StatusCode, status.Message}
	case response == nil:
		return nil
	}
	return json.Unmarshal(body, response)
}
