package client

import (
	"context"
	"encoding/binary"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"
	"unicode/utf16"
)

const (
	exchangeAction = "AssumeRoleWithWebIdentity"
	// maxTokenBytes limits what is read from a token file, and from the response to an exchange. Tokens have a few kilobytes.
	maxTokenBytes = 64 << 10
)

// WithWebIdentity makes the Client exchange the token in a file, such as a Kubernetes service account token, for temporary
// credentials of a role, such as "arn:aws:iam::000000000000:role/orders". It reads the file again for each renewal; see
// WithCredentials. This is an extension of cmq.
//
// The token is sent only to the HTTP endpoints that the Client was given, which must use https:// or a loopback address.
func WithWebIdentity(roleARN, tokenFile string) Option {
	return func(c *Client) error {
		if roleARN == "" || tokenFile == "" {
			return errors.New("a web identity needs both a role and a token file")
		}
		c.identity = &webIdentity{c: c, role: roleARN, file: tokenFile}
		c.keys.fetch = c.identity.fetch
		return nil
	}
}

// webIdentity is the source of credentials of WithWebIdentity.
type webIdentity struct {
	c          *Client
	role, file string
	first      int // index of the address that responded last
}

// checkEndpoints returns an error unless the token can be sent safely.
func (w *webIdentity) checkEndpoints() error {
	if len(w.c.addresses) == 0 {
		return errors.New("a token is exchanged over HTTP: add an https:// endpoint to the TCP endpoint")
	}
	for _, a := range w.c.addresses {
		host := (&url.URL{Host: a.Host}).Hostname()
		if ip, _ := netip.ParseAddr(host); !a.TLS && host != "localhost" && !ip.IsLoopback() {
			return fmt.Errorf("a token is not sent to http://%s, because anyone on the network could read it: use https://", a.Host)
		}
	}
	return nil
}

// fetch tries the addresses until one issues credentials or refuses the token.
func (w *webIdentity) fetch(ctx context.Context) (credentials Credentials, err error) {
	token, err := readToken(w.file)
	if err != nil {
		return credentials, &CredentialsError{Err: err, Permanent: true}
	}
	form := url.Values{
		"Action": {exchangeAction}, "Version": {"2011-06-15"}, "RoleArn": {w.role}, "RoleSessionName": {"cmq-go"}, "WebIdentityToken": {token},
	}
	for range w.c.addresses {
		credentials, err = w.exchange(ctx, w.c.addresses[w.first], form)
		if failure, ok := errors.AsType[*CredentialsError](err); err == nil || ok && failure.Permanent {
			break
		}
		w.first = (w.first + 1) % len(w.c.addresses)
	}
	return credentials, err
}

func readToken(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("cannot read the token: %w", err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxTokenBytes+1))
	token := strings.TrimSpace(decodeText(data))
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot read the token: %w", err)
	case token == "":
		return "", fmt.Errorf("the token file %s is empty", path)
	case len(data) > maxTokenBytes:
		return "", fmt.Errorf("%s is not a token file: it has more than %d bytes", path, maxTokenBytes)
	}
	return token, nil
}

// decodeText removes a byte order mark, and converts UTF-16 after such a mark, which PowerShell writes, to UTF-8.
func decodeText(data []byte) string {
	var order binary.ByteOrder
	switch text := string(data); {
	case strings.HasPrefix(text, "\xff\xfe"):
		order = binary.LittleEndian
	case strings.HasPrefix(text, "\xfe\xff"):
		order = binary.BigEndian
	default:
		return strings.TrimPrefix(text, "\ufeff")
	}
	var units []uint16
	for rest := data[2:]; len(rest) >= 2; rest = rest[2:] {
		units = append(units, order.Uint16(rest))
	}
	return string(utf16.Decode(units))
}

// exchange makes one request in the protocol of AWS STS.
func (w *webIdentity) exchange(ctx context.Context, to httpAddress, form url.Values) (Credentials, error) {
	ctx, cancel := context.WithTimeout(ctx, w.c.timeout)
	defer cancel()
	root := strings.TrimSuffix(to.URL, defaultPath) + "/"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, root, strings.NewReader(form.Encode()))
	if err != nil {
		return Credentials{}, err
	}
	request.Header.Set("Content-Type", formType)
	request.Close = true // the next exchange is many minutes away
	transport := w.c.transport
	direct := *transport.c
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // a redirect would pass the token on
	response, err := direct.Do(request)
	if err != nil {
		return Credentials{}, &TransportError{Endpoint: root, Action: exchangeAction, Err: transport.failed(to, nil, err, true)}
	}
	defer response.Body.Close()
	return w.parse(root, response)
}

func (w *webIdentity) parse(endpoint string, response *http.Response) (Credentials, error) {
	var body struct {
		Error  struct{ Code, Message string }
		Issued struct {
			ID         string `xml:"AccessKeyId"`
			Secret     string `xml:"SecretAccessKey"`
			Expiration time.Time
		} `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
	}
	err := xml.NewDecoder(io.LimitReader(response.Body, maxTokenBytes)).Decode(&body)
	status, code := response.StatusCode, body.Error.Code
	if err == nil && status == http.StatusOK && body.Issued.ID != "" {
		return Credentials{SecretID: body.Issued.ID, SecretKey: body.Issued.Secret, Expires: body.Issued.Expiration}, nil
	}
	temporary := status >= 500 || status == http.StatusTooManyRequests || code == "IDPCommunicationError" || strings.Contains(code, "Throttl")
	if code != "" {
		err = fmt.Errorf("the token in %s was not accepted for the role %s: %s (%s)", w.file, w.role, body.Error.Message, code)
	} else {
		err = fmt.Errorf("%s responded with the status %d and issued no credentials; is it an HTTP endpoint of cmq?",
			endpoint, status)
	}
	return Credentials{}, &CredentialsError{Err: err, Permanent: !temporary}
}
