package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"sync"
)

// NewFromEnv is New with the environment variables that the cmq command reads:
//
//	CMQ_ENDPOINT                     addresses of the service, separated by commas
//	CMQ_SECRET_ID, CMQ_SECRET_KEY    an access key
//	CMQ_ROLE_ARN, CMQ_TOKEN_FILE     or a role and a token, as for WithWebIdentity
//	CMQ_SERVER_CA                    the file for WithCAFile
//	CMQ_CLIENT_CERT, CMQ_CLIENT_KEY  the files of a client certificate, which are read again for each connection
//
// Without an access key, AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE replace a missing role and token file. An option
// that sets credentials, certificate authorities or a client certificate takes precedence over these variables. The
// command's saved contexts are not read.
func NewFromEnv(opts ...Option) (*Client, error) {
	endpoints := os.Getenv("CMQ_ENDPOINT")
	if endpoints == "" {
		return nil, errors.New("CMQ_ENDPOINT is not set; set it to the address of the service, such as " +
			"http://127.0.0.1:7670")
	}
	c := newClient()
	if err := WithEndpoints(endpoints)(c); err != nil {
		return nil, fmt.Errorf("CMQ_ENDPOINT: %w", err)
	}
	if err := c.apply(opts); err != nil {
		return nil, err
	}
	if err := c.tlsFromEnv(); err != nil {
		return nil, err
	}
	id, key, err := c.credentialsFromEnv()
	if err != nil {
		return nil, err
	}
	return c.open(id, key)
}

// credentialsFromEnv returns the access key, or gives the Client a web identity and returns no key.
func (c *Client) credentialsFromEnv() (id, key string, err error) {
	id, key = os.Getenv("CMQ_SECRET_ID"), os.Getenv("CMQ_SECRET_KEY")
	role, file := os.Getenv("CMQ_ROLE_ARN"), os.Getenv("CMQ_TOKEN_FILE")
	awsFile := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE")
	hasKey, hasRole := id+key != "", role+file != ""
	switch {
	case c.keys.fetch != nil:
		return "", "", nil
	case hasKey && hasRole:
		return "", "", errors.New("both an access key and a role are set; set either CMQ_SECRET_ID and " +
			"CMQ_SECRET_KEY, or CMQ_ROLE_ARN and CMQ_TOKEN_FILE")
	case hasRole || (!hasKey && awsFile != ""):
		role = cmp.Or(role, os.Getenv("AWS_ROLE_ARN"))
		file = cmp.Or(file, awsFile)
		if role == "" || file == "" {
			return "", "", errors.New("a role needs a token file: set both CMQ_ROLE_ARN and CMQ_TOKEN_FILE")
		}
		return "", "", WithWebIdentity(role, file)(c)
	case id == "" || key == "":
		return "", "", errors.New("no access key: set both CMQ_SECRET_ID and CMQ_SECRET_KEY, or CMQ_ROLE_ARN and " +
			"CMQ_TOKEN_FILE")
	}
	return id, key, nil
}

// tlsFromEnv adds the TLS files for which the options have not set anything.
func (c *Client) tlsFromEnv() error {
	own := cmp.Or(c.settings.tls, new(tls.Config))
	ca, cert, key := os.Getenv("CMQ_SERVER_CA"), os.Getenv("CMQ_CLIENT_CERT"), os.Getenv("CMQ_CLIENT_KEY")
	if ca != "" && c.settings.ca == nil && own.RootCAs == nil {
		if err := WithCAFile(ca)(c); err != nil {
			return fmt.Errorf("CMQ_SERVER_CA: %w", err)
		}
	}
	if cert+key == "" || len(own.Certificates) > 0 || own.GetClientCertificate != nil {
		return nil
	}
	if cert == "" || key == "" {
		return errors.New("a client certificate needs its private key: set both CMQ_CLIENT_CERT and CMQ_CLIENT_KEY")
	}
	files := &certificateFiles{cert: cert, key: key}
	if err := files.read(); err != nil {
		return fmt.Errorf("CMQ_CLIENT_CERT and CMQ_CLIENT_KEY cannot be used: %w", err)
	}
	c.settings.tls = own.Clone()
	c.settings.tls.GetClientCertificate = files.choose
	return nil
}

// certificateFiles is a client certificate that can be renewed without a restart.
type certificateFiles struct {
	cert, key string

	mu   sync.Mutex      // held during a read, so that an older content never replaces a newer one
	pair tls.Certificate // the last usable content
}

func (f *certificateFiles) read() error {
	cert, certErr := os.ReadFile(f.cert)
	key, keyErr := os.ReadFile(f.key)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return err
	}
	pair, err := tls.X509KeyPair(asciiOf(cert), asciiOf(key))
	if err == nil {
		f.pair = pair
	}
	return err
}

// choose returns the certificate for a new connection.
func (f *certificateFiles) choose(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !isPipe(f.cert) && !isPipe(f.key) {
		_ = f.read() // during a renewal the two files do not match, and the last pair stays in use
	}
	if request.SupportsCertificate(&f.pair) != nil {
		return new(tls.Certificate), nil // sends none
	}
	return new(f.pair), nil
}
