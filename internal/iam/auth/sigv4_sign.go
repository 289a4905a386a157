package auth

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// ServiceS3 has its own rules for signatures: the path is neither normalized nor escaped a second time, and a header
// repeats the hash of the body.
const ServiceS3 = "s3"

// SignSigV4 adds X-Amz-Date and Authorization to a request. The signature covers the URL, the body and all headers
// that the request has at this time.
func SignSigV4(r *http.Request, body []byte, keyID, secret string, scope Scope, now time.Time) {
	timestamp := now.UTC().Format(sigV4Time)
	r.Header.Set("X-Amz-Date", timestamp)
	bodyHash := sha256.Sum256(body)
	if scope.Service == ServiceS3 {
		r.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", bodyHash))
		r.URL.RawPath = string(appendEscaped(nil, []byte(r.URL.Path), "/"))
	}
	names := []string{"host"}
	for name := range r.Header {
		names = append(names, strings.ToLower(name))
	}
	slices.Sort(names)
	s := &sigV4{Scope: scope, date: timestamp[:8], signedHeaders: strings.Join(names, ";")}
	s.scope = s.date + "/" + scope.Region + "/" + scope.Service + "/aws4_request"

	covered := &SigV4Request{Method: r.Method, Path: r.URL.EscapedPath(), Headers: outgoingHeaders(r.Header)}
	for name, values := range r.URL.Query() {
		for _, value := range values {
			covered.Query = append(covered.Query, Param{[]byte(name), []byte(value)})
		}
	}
	canonical := appendCanonicalRequest(nil, covered, s, r.Host, bodyHash[:])
	key := new(signingKeys).find(secret, s).key
	signature := hmacSHA256(key, fmt.Sprintf("%s\n%s\n%s\n%x", SigV4Algorithm, timestamp, s.scope, sha256.Sum256(canonical)))
	r.Header.Set("Authorization", fmt.Sprintf("%s Credential=%s/%s, SignedHeaders=%s, Signature=%x", SigV4Algorithm, keyID, s.scope, s.signedHeaders, signature))
}

// outgoingHeaders converts the headers of net/http.
func outgoingHeaders(header http.Header) (all Headers) {
	for name, values := range header {
		for _, value := range values {
			all = append(all, Param{[]byte(name), []byte(strings.TrimSpace(value))})
		}
	}
	return all
}
