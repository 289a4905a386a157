package connection

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// Target holds the endpoints and credentials of a client command.
type Target struct {
	Endpoints []string
	SecretID  string
	SecretKey string
	RoleARN   string // if set, the token in TokenFile is exchanged for temporary credentials, and there is no access key
	TokenFile string
	Context   string
	KeySource string // where the access key comes from, if not from flags

	// Renew is set if the access key comes from cmq login. It returns the key that is valid now. SecretID is then empty after a logout.
	Renew func(context.Context) (client.Credentials, error)

	CA, Cert, CertKey string // TLS files; if empty, the system's authorities are trusted and no client certificate is sent

	EndpointSource string // where the endpoints come from; empty for flags
}

// Client creates a client for the given endpoints, with the target's credentials.
func (t *Target) Client(endpoints []string, opts ...client.Option) (*client.Client, error) {
	var caError error
	private, err := t.tlsOptions(&caError)
	if err != nil {
		return nil, exit.UsageError{Text: err.Error()}
	}
	silent := client.WithLogger(slog.New(slog.DiscardHandler)) // commands print their own errors
	opts = slices.Concat([]client.Option{silent}, opts, private)
	id, secret := t.SecretID, t.SecretKey
	if t.RoleARN != "" {
		opts = append(opts, client.WithWebIdentity(t.RoleARN, t.TokenFile))
	} else if t.Renew != nil {
		id, secret, opts = "", "", append(opts, client.WithCredentials(t.Renew))
	}
	c, err := client.New(endpoints[0], id, secret, append(opts, client.WithEndpoints(endpoints[1:]...))...)
	if unreadable, ok := errors.AsType[*fs.PathError](caError); ok {
		return nil, exit.Usagef("cannot read the CA certificate (--server-ca): %v", unreadable)
	} else if caError != nil {
		return nil, exit.UsageError{Text: caError.Error()}
	}
	if err != nil {
		text := err.Error()
		if t.EndpointSource != "" {
			text = t.EndpointSource + ": " + text
		}
		return nil, exit.UsageError{Text: text}
	}
	return c, nil
}

// HasKey reports whether the target has at least a part of an access key, or a login.
func (t *Target) HasKey() bool { return t.SecretID != "" || t.SecretKey != "" || t.Renew != nil }

// IsTemporary reports whether the target's credentials expire and are renewed.
func (t *Target) IsTemporary() bool { return t.RoleARN != "" || t.Renew != nil }

// HasRole reports whether the target has a role or a token file.
func (t *Target) HasRole() bool { return t.RoleARN != "" || t.TokenFile != "" }

// ByProtocol splits the endpoints into TCP and HTTP endpoints.
func (t *Target) ByProtocol() (tcp, http []string) {
	for _, e := range t.Endpoints {
		if strings.HasPrefix(e, "tcp://") || strings.HasPrefix(e, "tcps://") {
			tcp = append(tcp, e)
		} else {
			http = append(http, e)
		}
	}
	return tcp, http
}
