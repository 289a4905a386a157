package web

import (
	"encoding/base64"
	"encoding/json"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/opencmq/cmq/internal/api"
)

// Error pages often quote the request. So the credentials are removed from a response before anything stores it, and
// before it is cut, which would leave the beginning of a secret.

const (
	// maxExaminedBytes is enough to recognize a secret that begins at the end of the part that is shown.
	maxExaminedBytes = api.MaxFailure + minFragmentBytes
	// minSecretBytes is the length from which a part of a credential or a header is hidden. Shorter ones, such as the
	// value of X-Version, would mask every second word.
	minSecretBytes = 4
	// minFragmentBytes is the length from which any piece of a secret is hidden, as in an echo that was cut.
	minFragmentBytes = 8
)

// secretsOf lists the credentials of a subscription, and the signatures among the headers of its request.
func secretsOf(s *api.Subscription, h http.Header) []string {
	parts := []string{s.SNS.UUID, s.SNS.Confirmation.Token, strings.TrimPrefix(s.Push.Secret, "whsec_")}
	parts = append(parts, s.Push.Secrets()...)
	for _, name := range []string{headerSignature, "webhook-signature"} { // they are sent in lower case
		parts = append(parts, h[name]...)
	}
	for _, value := range slices.Clone(parts) {
		if encoded, isBasic := strings.CutPrefix(value, "Basic "); isBasic {
			login, _ := base64.StdEncoding.DecodeString(encoded)
			parts = append(parts, strings.SplitN(string(login), ":", 2)...)
		}
	}
	var whole []string // hidden at any length
	for _, credential := range api.CredentialsIn(s.Endpoint) {
		decoded, _ := url.QueryUnescape(credential)
		whole = append(whole, credential, decoded)
	}
	if u, err := url.Parse(s.Endpoint); err == nil && u.User != nil {
		password, _ := u.User.Password()
		whole = append(whole, password, u.User.Username()+":"+password)
		parts = append(parts, u.User.Username())
	}
	for _, value := range slices.Concat(parts, whole) {
		parts = append(parts, wordsOf(value)...)
	}
	parts = slices.DeleteFunc(parts, func(part string) bool { return len(part) < minSecretBytes })
	slices.Sort(parts)
	return append(whole, slices.Compact(parts)...)
}

// wordsOf returns the parts into which an endpoint may split a value such as `Token token="SECRET"`, "id:SECRET" or
// "a=COOKIE; b=COOKIE". The syntax is unknown, so they are the values of a list and all runs of letters and digits.
// The names of common authentication schemes are left out, because error messages use them.
func wordsOf(value string) (words []string) {
	separatesValues := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,;=:&"'`, r) }
	separatesWords := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	decoded, _ := url.PathUnescape(value)
	for _, text := range []string{value, decoded} {
		words = slices.AppendSeq(words, strings.FieldsFuncSeq(text, separatesValues))
		words = slices.AppendSeq(words, strings.FieldsFuncSeq(text, separatesWords))
	}
	return slices.DeleteFunc(words, func(word string) bool {
		return slices.Contains([]string{"basic", "bearer", "digest", "token"}, strings.ToLower(word))
	})
}

// formsOf returns the ways in which a response may quote a secret.
func formsOf(secret string) []string {
	unquoted := func(literal []byte) string { return string(literal[1 : len(literal)-1]) }
	forHTML, _ := json.Marshal(secret)
	inJSON := unquoted(api.CompactJSON(secret))
	forms := []string{
		secret, url.QueryEscape(secret), url.PathEscape(secret), html.EscapeString(secret),
		inJSON, unquoted(forHTML), strings.ReplaceAll(inJSON, "/", `\/`),
		base64.RawStdEncoding.EncodeToString([]byte(secret)), base64.RawURLEncoding.EncodeToString([]byte(secret)),
	}
	slices.Sort(forms)
	return slices.Compact(forms)
}

// excerpt returns push.Failure.Response for the beginning of a response's body.
func excerpt(response string, secrets []string) string {
	hidden := make([]bool, min(len(response), api.MaxFailure))
	var forms []string
	for _, secret := range secrets {
		forms = append(forms, formsOf(secret)...)
	}
	for _, form := range forms {
		markQuotes(hidden, response, form)
	}
	markFragments(hidden, response, forms)
	var shown strings.Builder
	for i := range hidden {
		switch {
		case !hidden[i]:
			shown.WriteByte(response[i])
		case i == 0 || !hidden[i-1]:
			shown.WriteString(api.Mask)
		}
	}
	return api.ResponseText(shown.String())
}

// markQuotes marks the bytes of the response that belong to a secret, or to a long enough beginning of it.
func markQuotes(hidden []bool, response, secret string) {
	for at := range hidden {
		n := 0
		for n < len(secret) && at+n < len(response) && response[at+n] == secret[n] {
			n++
		}
		if n < min(len(secret), minFragmentBytes) && at+n < len(response) {
			continue
		}
		if n < min(len(secret), minSecretBytes) { // the response merely ends like the secret begins
			continue
		}
		for i := at; i < min(at+n, len(hidden)); i++ {
			hidden[i] = true
		}
	}
}

// markFragments marks each run of minFragmentBytes of the response that occurs anywhere in a secret.
func markFragments(hidden []bool, response string, secrets []string) {
	offsets := make(map[string][]int) // of each fragment in the response
	for at := 0; at < len(hidden) && at+minFragmentBytes <= len(response); at++ {
		fragment := response[at : at+minFragmentBytes]
		offsets[fragment] = append(offsets[fragment], at)
	}
	for _, secret := range secrets {
		for ; len(secret) >= minFragmentBytes; secret = secret[1:] {
			fragment := secret[:minFragmentBytes]
			for _, at := range offsets[fragment] {
				for i := at; i < min(at+minFragmentBytes, len(hidden)); i++ {
					hidden[i] = true
				}
			}
			delete(offsets, fragment)
		}
	}
}
