package notification

import (
	"crypto"
	"crypto/rsa"
	_ "crypto/sha1" // for crypto.SHA1
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// cacheGeneration is the number of signatures in each of the cache's two generations. Both together take about 8 MiB. A subscriber that
// is further behind the others has its messages signed again.
const cacheGeneration = 8192

// signer signs envelopes with one key. An RSA signature is expensive, and does not cover the members that differ between
// subscriptions. So the signer computes each signature once, and caches it. It is safe for concurrent use.
type signer struct {
	key             *rsa.PrivateKey
	certificate     string // PEM
	certificatePath string
	backlog         *backlogMeter

	mu sync.Mutex
	// The keys are digests of signed texts. Each function computes its signature at the first call; concurrent callers wait for that call.
	recent, older map[string]func() (string, error)
}

func newSigner(k *api.SigningKey, backlog *backlogMeter) (*signer, error) {
	der, err := base64.StdEncoding.DecodeString(k.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("the signing key is not Base64: %w", err)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("the signing key cannot be parsed: %w", err)
	}
	key, ok := parsed.(*rsa.PrivateKey)
	if !ok {
		return nil, errors.New("the signing key is not an RSA key")
	}
	return &signer{
		key: key, certificate: k.Certificate, certificatePath: CertificatePath(k.Certificate), backlog: backlog,
		recent: make(map[string]func() (string, error)),
	}, nil
}

// sign adds the signature to an envelope that is otherwise complete. base begins the URL of the certificate.
func (s *signer) sign(e *envelope, published time.Time, base string, withSHA256 bool) (err error) {
	version, hash := "1", crypto.SHA1
	if withSHA256 {
		version, hash = "2", crypto.SHA256
	}
	h := hash.New()
	writeSignedText(h, e)
	e.SignatureVersion, e.SigningCertURL = version, base+s.certificatePath
	e.Signature, err = s.signatureOf(hash, h.Sum(nil), published)()
	return err
}

// writeSignedText writes the text that a signature covers: a line with the name and a line with the value of each member. Only Message
// can be both present and empty.
func writeSignedText(w io.Writer, e *envelope) {
	for _, member := range [...]struct{ name, value string }{
		{"Message", e.Message}, {"MessageId", e.MessageID}, {"Subject", e.Subject}, {"SubscribeURL", e.SubscribeURL},
		{"Timestamp", e.Timestamp}, {"Token", e.Token}, {"TopicArn", e.TopicARN}, {"Type", string(e.Type)},
	} {
		if member.value != "" || member.name == "Message" {
			fmt.Fprintf(w, "%s\n%s\n", member.name, member.value)
		}
	}
}

// signatureOf returns the cached function for a digest, and adds it if it is missing. The digests of the two hash functions differ in
// length, so they cannot be confused.
func (s *signer) signatureOf(hash crypto.Hash, digest []byte, published time.Time) func() (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cached := s.recent[string(digest)]; cached != nil {
		return cached
	}
	if cached := s.older[string(digest)]; cached != nil {
		return cached
	}
	if len(s.recent) == cacheGeneration {
		s.older, s.recent = s.recent, make(map[string]func() (string, error))
	}
	compute := sync.OnceValues(func() (string, error) {
		began := s.backlog.clock.Mono()
		signature, err := rsa.SignPKCS1v15(nil, s.key, hash, digest)
		s.backlog.record(published, began)
		return base64.StdEncoding.EncodeToString(signature), err
	})
	s.recent[string(digest)] = compute
	return compute
}
