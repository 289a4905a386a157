package meta

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// CreateSigningKey stores the key that signs SNS envelopes. If the cluster already has a key, it keeps that key and succeeds, so
// several nodes may propose keys at the same time.
type CreateSigningKey struct{ Key api.SigningKey }

// DiscardSigningKey removes the signing key from this site, because no node can decrypt it. It has no effect unless the stored private
// key equals PrivateKey. The key's certificate is still served.
type DiscardSigningKey struct{ PrivateKey string }

// maxFormerCertificates is how many certificates of replaced signing keys are kept. A key is replaced only if the cluster secret was
// lost, or if two disconnected sites have each created a key.
const maxFormerCertificates = 8

func signingKey(f *form, k *api.SigningKey) { names(f, &k.PrivateKey, &k.Certificate) }

func (c *CreateSigningKey) fields(f *form)  { signingKey(f, &c.Key) }
func (c *DiscardSigningKey) fields(f *form) { text(f, &c.PrivateKey) }

func (t *tables) signingKeyFields(f *form) {
	if codec.Optional(&f.Form, &t.signingKey) {
		signingKey(f, t.signingKey)
	}
	texts(f, &t.formerCertificates)
}

func (c *CreateSigningKey) execute(s *State) Result {
	switch {
	case c.Key.PrivateKey == "" || c.Key.Certificate == "":
		return Result{Err: api.ErrParameters}
	case s.signingKey == nil:
		s.setSigningKey(new(c.Key))
		s.changed()
	case s.sites.Linked():
		s.changed() // the follower may have discarded its copy, and compares the records only when the version changes
	}
	return Result{}
}

func (c *DiscardSigningKey) execute(s *State) Result {
	if s.signingKey != nil && s.signingKey.PrivateKey == c.PrivateKey {
		s.setSigningKey(nil)
		s.changed()
	}
	return Result{}
}

// setSigningKey replaces the signing key with key, which may be nil. It keeps the certificate of the old key, because envelopes that
// are waiting in queues refer to it.
func (t *tables) setSigningKey(key *api.SigningKey) {
	former := slices.DeleteFunc(t.SigningCertificates(), func(certificate string) bool { return key != nil && certificate == key.Certificate })
	t.signingKey, t.formerCertificates = key, former[:min(len(former), maxFormerCertificates)]
}

// SigningKey returns the key that signs SNS envelopes, as it is stored, or nil if none has been created.
func (t *Table) SigningKey() *api.SigningKey { return t.signingKey }

// SigningCertificates returns a new slice with the certificates of the signing key and of the keys that it has replaced, newest first.
func (t *tables) SigningCertificates() (list []string) {
	if t.signingKey != nil {
		list = append(list, t.signingKey.Certificate)
	}
	return append(list, t.formerCertificates...)
}
