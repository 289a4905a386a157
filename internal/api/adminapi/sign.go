package adminapi

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Changing the nodes, keys or versions of a cluster needs operator permissions. By default, root and the node's user and group have them at a
// loopback admin address (setting auth.unsigned_admin). Other callers sign the request with an operator key or with the cluster secret:
//
//	Authorization: CMQ id=ID, time=MILLISECONDS, signature=HEX
//
// The signature is the HMAC-SHA256 of method, host, path with query, time and the SHA-256 of the body in hex, with a line feed after each.
const scheme = "CMQ "

// For requests signed with the cluster secret, SecretUse is the purpose for which the signing key is derived, and SecretID replaces
// the key id.
const (
	SecretUse = "operator"
	SecretID  = "cluster-secret"
)

// MetricsTokenUse is the purpose for which the key of MetricsToken is derived from the cluster secret.
const MetricsTokenUse = "metrics token"

// MetricsToken returns the bearer token for the endpoints with the access Monitoring. It depends only on the cluster
// secret, so it can be made without a running node, and reveals no other key.
func MetricsToken(key []byte) string { return hex.EncodeToString(key) }

// MaxClockSkew is how far the time of a signature may differ from the node's clock.
const MaxClockSkew = 5 * time.Minute

// Signature is the parsed Authorization header of a request.
type Signature struct {
	ID   string
	Time time.Time
	Sum  string
}

// Sign signs a request with this body.
func Sign(r *http.Request, body []byte, id string, key []byte, now time.Time) {
	s := Signature{ID: id, Time: now}
	r.Header.Set("Authorization", fmt.Sprintf("%sid=%s, time=%d, signature=%s", scheme, id, now.UnixMilli(), s.sum(r, r.URL.Host, body, key)))
}

// SignatureOf reads the signature of a request; ok is false if it has none.
func SignatureOf(r *http.Request) (s Signature, ok bool) {
	rest, ok := strings.CutPrefix(r.Header.Get("Authorization"), scheme)
	for part := range strings.SplitSeq(rest, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(part), "=")
		switch name {
		case "id":
			s.ID = value
		case "time":
			ms, _ := strconv.ParseInt(value, 10, 64) // a malformed time becomes 1970, which is rejected as too old
			s.Time = time.UnixMilli(ms)
		case "signature":
			s.Sum = value
		}
	}
	return s, ok
}

// SignedBy reports whether the request was signed with the key.
func (s *Signature) SignedBy(r *http.Request, body, key []byte) bool {
	return hmac.Equal([]byte(s.sum(r, r.Host, body, key)), []byte(s.Sum))
}

func (s *Signature) sum(r *http.Request, host string, body, key []byte) string {
	mac, digest := hmac.New(sha256.New, key), sha256.Sum256(body)
	fmt.Fprintf(mac, "%s\n%s\n%s\n%d\n%x\n", r.Method, host, r.URL.RequestURI(), s.Time.UnixMilli(), digest)
	return hex.EncodeToString(mac.Sum(nil))
}
