package route

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// signingKeyBits is the size of the keys that Amazon SNS uses.
const signingKeyBits = 2048

// KeyGenerator returns an RSA key that the cluster has not used before.
type KeyGenerator func(bits int) (*rsa.PrivateKey, error)

// unusedKey keeps a generated key until this node has proposed it, even if another node's key is stored first.
type unusedKey struct {
	mu  sync.Mutex
	key *rsa.PrivateKey
}

// get returns the key, and generates it first if there is none.
func (u *unusedKey) get(generate func() (*rsa.PrivateKey, error)) (_ *rsa.PrivateKey, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.key == nil {
		u.key, err = generate()
	}
	return u.key, err
}

func (u *unusedKey) forget() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.key = nil
}

// PrepareSigningKey generates the key that SigningKey will propose, unless this node's table has a key.
func (r *Router) PrepareSigningKey() error {
	if r.cfg.Meta.Table().SigningKey() != nil {
		return nil
	}
	if _, err := r.unusedKey.get(r.generateKey); err != nil {
		return fmt.Errorf("generate the key that signs SNS envelopes: %w", err)
	}
	return nil
}

// SigningKey returns the key that signs SNS envelopes, with its private key decrypted. The first call in a cluster creates the key.
// Later calls answer from this node's table. The result must not be modified.
func (r *Router) SigningKey(ctx context.Context) (*api.SigningKey, error) {
	stored := r.cfg.Meta.Table().SigningKey()
	if stored == nil {
		var err error
		stored, err = r.createSigningKey(ctx)
		if err != nil {
			return nil, err
		}
	}
	return r.cfg.DecryptSigningKey(stored)
}

// createSigningKey proposes a new key unless the cluster has one, and returns the stored key, which may be that of another node.
func (r *Router) createSigningKey(ctx context.Context) (*api.SigningKey, error) {
	select {
	case r.creatingKey <- struct{}{}:
		defer func() { <-r.creatingKey }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := r.sync(ctx); err != nil {
		return nil, err
	}
	if stored := r.cfg.Meta.Table().SigningKey(); stored != nil {
		return stored, nil
	}
	key, err := r.newSigningKey(r.cfg.Clock.Now())
	if err != nil {
		return nil, fmt.Errorf("generate the key that signs SNS envelopes: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return nil, err // the next attempt uses the generated key
	}
	defer r.unusedKey.forget() // if the cluster discards the key later, this node must not propose it again
	if err := r.cfg.Meta.CreateSigningKey(ctx, key); err != nil {
		return nil, err
	}
	if stored := r.cfg.Meta.Table().SigningKey(); stored != nil {
		return stored, nil
	}
	return nil, fmt.Errorf("the key that signs SNS envelopes is created, but has not reached this node yet: %w", api.ErrUnknownOutcome)
}

// newSigningKey returns the unused key with a self-signed certificate. The key is never rotated, so the certificate is valid for 100 years.
// Its validity begins long before now, because a subscriber's clock may be behind, as it is by years after a test has advanced the server.
func (r *Router) newSigningKey(now time.Time) (api.SigningKey, error) {
	key, err := r.unusedKey.get(r.generateKey)
	if err != nil {
		return api.SigningKey{}, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "cmq SNS signing key"}, KeyUsage: x509.KeyUsageDigitalSignature,
		NotBefore: now.AddDate(-11, 0, 0), NotAfter: now.AddDate(100, 0, 0),
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return api.SigningKey{}, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	return api.SigningKey{
		PrivateKey:  base64.StdEncoding.EncodeToString(private),
		Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})),
	}, err
}

func (r *Router) generateKey() (*rsa.PrivateKey, error) {
	if r.cfg.GenerateKey != nil {
		return r.cfg.GenerateKey(signingKeyBits)
	}
	return rsa.GenerateKey(rand.Reader, signingKeyBits)
}

// SigningCertificates returns the certificates, in PEM, of the signing key and of the keys that it has replaced. It never creates a
// key. It synchronizes the table only if that has no key, because another node may just have created the key and used it.
func (r *Router) SigningCertificates(ctx context.Context) ([]string, error) {
	if r.cfg.Meta.Table().SigningKey() == nil {
		if err := r.sync(ctx); err != nil {
			return nil, err
		}
	}
	return r.cfg.Meta.Table().SigningCertificates(), nil
}
