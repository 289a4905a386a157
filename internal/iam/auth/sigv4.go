package auth

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// SigV4Request holds the parts of a request that AWS Signature Version 4 covers. The signature is in the Authorization header or, for
// a presigned URL, in the query.
type SigV4Request struct {
	Method  string
	Host    string  // the Host header
	Path    string  // as on the request line, undecoded, without the query
	Query   []Param // decoded, in any order
	Headers Headers
	Body    []byte
}

// Headers are the headers of a request in their order. Names may be in any case, and values have no surrounding spaces.
type Headers []Param

// get returns the value of the first header with this name, or nil. name must be in lower case.
func (h Headers) get(name string) []byte {
	for i := range h {
		if hasName(&h[i], name) {
			return h[i].Value
		}
	}
	return nil
}

func hasName(header *Param, lower string) bool {
	if len(header.Name) != len(lower) {
		return false
	}
	for i, c := range header.Name {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != lower[i] {
			return false
		}
	}
	return true
}

// Scope names the region and the service for which a request was signed.
type Scope struct{ Region, Service string }

// SigV4Error says why a signature was refused, for the causes that the errors of Verify do not distinguish.
type SigV4Error struct {
	Cause SigV4Cause
	Text  string
}

func (e *SigV4Error) Error() string { return e.Text }

// Unwrap returns ErrSignature.
func (e *SigV4Error) Unwrap() error { return api.ErrSignature }

// SigV4Cause classifies a SigV4Error.
type SigV4Cause uint8

// The causes.
const (
	SignatureMissing   SigV4Cause = iota + 1 // the request is not signed
	SignatureMalformed                       // a part of the signature is missing, invalid or not supported
	SignatureExpired                         // the request's time is too far from the server's
)

// SigV4Algorithm is the name of the only supported algorithm.
const SigV4Algorithm = "AWS4-HMAC-SHA256"

const (
	sigV4Time        = "20060102T150405Z"
	maxPresignedAge  = 7 * 24 * 3600 // seconds
	maxSignedHeaders = 64
	maxScopePart     = 64 // bytes of a region or a service
)

// sigV4 is a parsed signature.
type sigV4 struct {
	Scope
	keyID, date   string
	scope         string // DATE/REGION/SERVICE/aws4_request
	signedHeaders string
	signature     string
	time          time.Time
	timestamp     string // time in the format sigV4Time
	presigned     bool
	expires       time.Duration // of a presigned URL
}

func malformed(format string, args ...any) error {
	return &SigV4Error{SignatureMalformed, fmt.Sprintf(format, args...)}
}

// VerifySigV4 returns the principal that signed the request, and the signature's scope. It fails with a *SigV4Error, or like Verify.
// The scope is also returned with an error if it could be read. It is empty if Config.AnyKey has admitted a request without one.
//
// X-Amz-Security-Token is verified like any signed header and has no other effect, because the id of a temporary key has all that is needed.
func (v *Verifier) VerifySigV4(r *SigV4Request) (*Principal, Scope, error) {
	s, err := parseSigV4(r)
	var timeErr error
	if v.config.AnyKey != "" {
		if principal := v.substitute([]byte(s.keyID), FromForeignPage(r.Host, r.Headers.get)); principal != nil {
			return principal, s.Scope, nil
		}
	} else if err == nil {
		timeErr = v.checkSigV4Time(&s)
	}
	if err != nil {
		return nil, s.Scope, err
	}
	cached, known := v.lookup([]byte(s.keyID))
	key := cached.signingKeys.find(cached.key.Secret, &s)
	valid := v.sigV4Matches(r, &s, key)
	if known && valid && !s.presigned { // a presigned URL does not show its user's clock
		v.observeTimestamp(timeErr == nil)
	}
	switch {
	case timeErr != nil && v.clockIsWrong():
		return nil, s.Scope, api.ErrTryAnotherNode
	case timeErr != nil:
		return nil, s.Scope, timeErr
	case !known:
		return nil, s.Scope, v.refuseMissing(s.keyID, api.ErrKeyUnknown)
	case !valid:
		return nil, s.Scope, api.ErrSignature
	}
	cached.signingKeys.store(key) // only after a valid signature, so that other requests cannot evict it
	principal, refusal := v.principal(cached)
	if refusal != nil {
		return nil, s.Scope, refusal
	}
	return principal, key.Scope, nil // a long poll keeps the scope, and s.Scope would keep the whole header in memory
}

// parseSigV4 reads the signature from the Authorization header or from the query.
func parseSigV4(r *SigV4Request) (s sigV4, err error) {
	var algorithm, credential, timestamp string
	inQuery := func(name string) string {
		for _, p := range r.Query {
			if string(p.Name) == name {
				return string(p.Value)
			}
		}
		return ""
	}
	switch header := r.Headers.get("authorization"); {
	case header != nil:
		var fields string
		algorithm, fields, _ = strings.Cut(string(header), " ")
		for field := range strings.SplitSeq(fields, ",") {
			switch name, value, _ := strings.Cut(strings.TrimSpace(field), "="); name {
			case "Credential":
				credential = value
			case "SignedHeaders":
				s.signedHeaders = value
			case "Signature":
				s.signature = value
			}
		}
		timestamp = string(r.Headers.get("x-amz-date"))
	case inQuery("X-Amz-Algorithm") != "":
		algorithm, credential, timestamp = inQuery("X-Amz-Algorithm"), inQuery("X-Amz-Credential"), inQuery("X-Amz-Date")
		s.signedHeaders, s.signature, s.presigned = inQuery("X-Amz-SignedHeaders"), inQuery("X-Amz-Signature"), true
		expires := inQuery("X-Amz-Expires")
		seconds, _ := strconv.Atoi(expires)
		if expires != "" && (seconds < 1 || seconds > maxPresignedAge) {
			return s, malformed("X-Amz-Expires must be a number of seconds from 1 to %d.", maxPresignedAge)
		}
		s.expires = time.Duration(seconds) * time.Second
	default:
		return s, &SigV4Error{SignatureMissing, "The request has no Signature Version 4. Configure the client with an access key of this cluster. " +
			"For local development, cmq dev --any-aws-key needs no key."}
	}
	if algorithm != SigV4Algorithm {
		return s, malformed("The only supported signature algorithm is %s.", SigV4Algorithm)
	}
	if err := s.parseCredential(credential); err != nil {
		return s, err
	}
	s.time, err = time.Parse(sigV4Time, timestamp)
	if err != nil && timestamp == "" {
		s.time, err = parseDateHeader(string(r.Headers.get("date")))
	}
	if err != nil {
		return s, malformed("The request needs X-Amz-Date in the form 20260101T000000Z, or a Date header.")
	}
	s.timestamp = timestamp
	if len(timestamp) != len(sigV4Time) { // the time is from the Date header, or has a fraction of a second
		s.timestamp = s.time.Format(sigV4Time)
	}
	return s, s.checkCoverage(r)
}

func parseDateHeader(text string) (time.Time, error) {
	for _, layout := range []string{sigV4Time, time.RFC1123Z} {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UTC(), nil
		}
	}
	return http.ParseTime(text)
}

// parseCredential parses ID/DATE/REGION/SERVICE/aws4_request.
func (s *sigV4) parseCredential(credential string) error {
	s.keyID, s.scope, _ = strings.Cut(credential, "/")
	date, rest, _ := strings.Cut(s.scope, "/")
	region, rest, _ := strings.Cut(rest, "/")
	service, rest, _ := strings.Cut(rest, "/")
	if s.keyID == "" || !isScopePart(region) || !isScopePart(service) || rest != "aws4_request" {
		return malformed("The credential must have the form ID/DATE/REGION/SERVICE/aws4_request. The region may have letters, digits, '-' and '_'.")
	}
	s.date, s.Scope = date, Scope{region, service}
	return nil
}

func isScopePart(text string) bool {
	return text != "" && len(text) <= maxScopePart && !strings.ContainsFunc(text, func(r rune) bool { return r >= 0x80 || !unreserved(byte(r)) })
}

// checkCoverage refuses a signature that leaves out a part of the request which determines its effect.
func (s *sigV4) checkCoverage(r *SigV4Request) error {
	count, host, target, previous := 0, false, false, ""
	for name := range strings.SplitSeq(s.signedHeaders, ";") {
		if name <= previous { // a repeated name would also multiply the size of the canonical request
			return malformed("SignedHeaders must list different names in ascending order.")
		}
		previous = name
		count, host, target = count+1, host || name == "host", target || name == "x-amz-target"
	}
	switch {
	case s.signature == "":
		return malformed("The signature is missing.")
	case !host || count > maxSignedHeaders:
		return malformed("SignedHeaders must include host, and may name at most %d headers.", maxSignedHeaders)
	case !target && r.Headers.get("x-amz-target") != nil:
		return malformed("SignedHeaders must include x-amz-target.")
	case string(r.Headers.get("x-amz-content-sha256")) == unsignedPayload:
		return malformed("%s is not supported: the signature must cover the body.", unsignedPayload)
	}
	return nil
}

// checkSigV4Time checks the request's time. A presigned URL expires even if the check of the clock skew is turned off.
func (v *Verifier) checkSigV4Time(s *sigV4) error {
	if date, _, _ := strings.Cut(s.timestamp, "T"); date != s.date {
		return malformed("The date in the credential differs from the date of the request.")
	}
	now, window := v.config.Clock(), v.config.Window
	age := now.Sub(s.time)
	switch {
	case s.expires > 0 && age > s.expires:
		return &SigV4Error{SignatureExpired, fmt.Sprintf("Signature expired: the presigned URL was valid until %s.", s.time.Add(s.expires).Format(sigV4Time))}
	case window > 0 && (age < -window || s.expires == 0 && age > window):
		// Some SDKs correct their clock when the message begins with these words.
		return &SigV4Error{SignatureExpired, fmt.Sprintf("Signature expired: the request is dated %s, "+
			"and the server's time is %s. They may differ by at most %s (auth.clock_skew). "+
			"For tests with a frozen clock, cmq dev --any-aws-key accepts any date.",
			s.time.Format(sigV4Time), now.UTC().Format(sigV4Time), window)}
	}
	return nil
}

// sigV4Matches reports whether the signature is valid for one of the hosts that the client may have signed.
func (v *Verifier) sigV4Matches(r *SigV4Request, s *sigV4, key *signingKey) bool {
	buffer := v.tails.Get().(*[]byte)
	defer v.putTail(buffer)
	bodyHash := sha256.Sum256(r.Body)
	return hostCandidates(r.Host, v.config.Aliases, func(host string) bool {
		*buffer = appendCanonicalRequest((*buffer)[:0], r, s, host, bodyHash[:])
		sum := sha256.Sum256(*buffer)
		text := append(append((*buffer)[:0], SigV4Algorithm+"\n"...), s.timestamp...)
		text = hex.AppendEncode(append(append(append(text, '\n'), s.scope...), '\n'), sum[:])
		var signature, given [2 * sha256.Size]byte
		return subtle.ConstantTimeCompare(key.appendSignature(signature[:0], text), append(given[:0], s.signature...)) == 1
	})
}

// appendCanonicalRequest appends method, path, query, headers, the names of the headers and the hash of the body, each on its own line.
func appendCanonicalRequest(to []byte, r *SigV4Request, s *sigV4, host string, bodyHash []byte) []byte {
	to = append(append(to, r.Method...), '\n')
	if s.Service == ServiceS3 {
		to = append(append(to, r.Path...), '\n')
	} else {
		to = append(appendEscaped(to, []byte(canonicalPath(r.Path)), "/"), '\n')
	}
	to = append(appendCanonicalQuery(to, r.Query, s.presigned), '\n')
	for name := range strings.SplitSeq(s.signedHeaders, ";") {
		to = append(append(to, name...), ':')
		if name == "host" {
			to = append(to, host...)
		} else {
			to = appendHeaderValues(to, r.Headers, name)
		}
		to = append(to, '\n')
	}
	to = append(append(append(to, '\n'), s.signedHeaders...), '\n')
	return hex.AppendEncode(to, bodyHash)
}

// canonicalPath removes dot segments and repeated slashes. A final slash stays.
func canonicalPath(raw string) string {
	clean := path.Clean(cmp.Or(raw, "/"))
	if clean != "/" && strings.HasSuffix(raw, "/") {
		return clean + "/"
	}
	return clean
}

func appendCanonicalQuery(to []byte, query []Param, presigned bool) []byte {
	escaped := make([]Param, 0, len(query))
	for _, p := range query {
		if !presigned || string(p.Name) != "X-Amz-Signature" {
			escaped = append(escaped, Param{appendEscaped(nil, p.Name, ""), appendEscaped(nil, p.Value, "")})
		}
	}
	slices.SortFunc(escaped, func(a, b Param) int { return cmp.Or(bytes.Compare(a.Name, b.Name), bytes.Compare(a.Value, b.Value)) })
	for i, p := range escaped {
		if i > 0 {
			to = append(to, '&')
		}
		to = append(append(append(to, p.Name...), '='), p.Value...)
	}
	return to
}

// appendHeaderValues joins the values of a header with commas, and replaces each run of spaces with one space.
func appendHeaderValues(to []byte, headers Headers, name string) []byte {
	first := true
	for h := range headers {
		if !hasName(&headers[h], name) {
			continue
		}
		if !first {
			to = append(to, ',')
		}
		first = false
		value := headers[h].Value
		for i, c := range value {
			if c != ' ' || i == 0 || value[i-1] != ' ' {
				to = append(to, c)
			}
		}
	}
	return to
}

// appendEscaped percent-encodes every byte except unreserved characters and those in keep.
func appendEscaped(to, text []byte, keep string) []byte {
	const digits = "0123456789ABCDEF"
	for _, c := range text {
		if unreserved(c) || strings.IndexByte(keep, c) >= 0 {
			to = append(to, c)
		} else {
			to = append(to, '%', digits[c>>4], digits[c&15])
		}
	}
	return to
}

func unreserved(c byte) bool {
	return 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9' || c == '-' || c == '_' || c == '.' || c == '~'
}
