package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// HeaderRequest is a request whose signature is in its headers, as in API 3.0 (TC3-HMAC-SHA256).
type HeaderRequest struct {
	Method string
	Host   string // the Host header
	Query  string // as sent
	Header func(name string) string
	Body   []byte

	ForeignPage bool // see Request.ForeignPage
}

const (
	tc3Algorithm    = "TC3-HMAC-SHA256"
	unsignedPayload = "UNSIGNED-PAYLOAD"
)

// VerifyHeaders returns the principal that signed the request. It fails like Verify, and also returns ErrSignature for malformed
// headers.
func (v *Verifier) VerifyHeaders(r *HeaderRequest) (*Principal, *api.Error) {
	credential, names, signature, ok := parseAuthorization(r.Header("Authorization"))
	if principal := v.substitute([]byte(credential[0]), r.ForeignPage); principal != nil {
		return principal, nil
	}
	timestamp, err := strconv.ParseUint(r.Header("X-TC-Timestamp"), 10, 40)
	if !ok || err != nil || credential[1] != time.Unix(int64(timestamp), 0).UTC().Format(time.DateOnly) {
		return nil, api.ErrSignature
	}
	id := []byte(credential[0])
	cached, known := v.lookup(id)
	key := hmacSHA256(hmacSHA256(hmacSHA256([]byte("TC3"+cached.key.Secret), credential[1]), credential[2]), "tc3_request")
	valid := false
	for _, canonical := range r.canonical(names, v.config.Aliases) {
		sum := sha256.Sum256([]byte(canonical))
		text := tc3Algorithm + "\n" + strconv.FormatUint(timestamp, 10) + "\n" + credential[1] + "/" + credential[2] + "/tc3_request\n" + hex.EncodeToString(sum[:])
		valid = valid || subtle.ConstantTimeCompare([]byte(hex.EncodeToString(hmacSHA256(key, text))), []byte(signature)) == 1
	}
	return v.conclude(id, cached, known, valid, timestamp)
}

func hmacSHA256(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// parseAuthorization parses a header of the form
//
//	TC3-HMAC-SHA256 Credential=ID/DATE/SERVICE/tc3_request, SignedHeaders=content-type;host, Signature=HEX
func parseAuthorization(text string) (credential [3]string, names []string, signature string, ok bool) {
	rest, ok := strings.CutPrefix(text, tc3Algorithm+" ")
	if !ok {
		return credential, nil, "", false
	}
	for part := range strings.SplitSeq(rest, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(part), "=")
		switch name {
		case "Credential":
			scope := strings.Split(value, "/")
			if len(scope) != 4 || scope[3] != "tc3_request" {
				return credential, nil, "", false
			}
			copy(credential[:], scope)
		case "SignedHeaders":
			names = strings.Split(value, ";")
		case "Signature":
			signature = value
		}
	}
	return credential, names, signature, credential[0] != "" && slices.Contains(names, "host") && len(names) <= 16
}

// canonical returns all canonical requests that a client may have signed. Some clients omit the port of the host, sort the query, or
// sign another spelling of the content type than they send.
func (r *HeaderRequest) canonical(names, aliases []string) (list []string) {
	body := sha256.Sum256(r.Body)
	payload := hex.EncodeToString(body[:])
	if r.Header("X-TC-Content-SHA256") == unsignedPayload {
		body = sha256.Sum256([]byte(unsignedPayload))
		payload = hex.EncodeToString(body[:])
	}
	hosts := []string{r.Host}
	if name, port := splitPort(r.Host); port != "" {
		hosts = append(hosts, name)
	}
	hosts = append(hosts, aliases...)
	mime := r.Header("Content-Type")
	plain, _, _ := strings.Cut(mime, ";")
	pairs := strings.Split(r.Query, "&")
	slices.Sort(pairs)
	queries, mimes := []string{r.Query, strings.Join(pairs, "&")}, []string{mime, plain, plain + "; charset=utf-8"}
	for _, host := range hosts {
		for _, mime := range slices.Compact(mimes) {
			var headers strings.Builder
			for _, name := range names {
				value := strings.ToLower(strings.TrimSpace(r.Header(name)))
				switch name {
				case "host":
					value = host
				case "content-type":
					value = mime
				}
				headers.WriteString(name + ":" + value + "\n")
			}
			for _, query := range slices.Compact(queries) {
				list = append(list, r.Method+"\n/\n"+query+"\n"+headers.String()+"\n"+strings.Join(names, ";")+"\n"+payload)
			}
		}
	}
	return list
}
