package client

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"hash"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Param is one parameter of an action, for example {"queueName", "orders"}.
type Param struct{ Name, Value string }

// signer creates signed forms for one access key. It is safe for concurrent use.
type signer struct {
	Credentials
	program string    // RequestClient: name and version of the SDK
	states  sync.Pool // *signState
}

// signState holds the buffers that are reused between requests.
type signState struct {
	mac    hash.Hash
	text   []byte // string to sign
	params []Param
	sum    []byte
}

func newSigner(c Credentials) *signer {
	s := &signer{Credentials: c, program: requestClient}
	s.states.New = func() any { return &signState{mac: hmac.New(sha256.New, []byte(c.SecretKey))} }
	return s
}

// form appends the signed parameters to dst: url-encoded, or packed if they have wideParam. The string that is signed
// is
//
//	"POST" host path "?" name=value&name=value…     sorted by name in byte order, values not encoded
//
// and its HMAC-SHA256 goes, in Base64, into the parameter Signature.
func (s *signer) form(dst []byte, host, path, action string, params []Param, now int64, nonce uint32) []byte {
	st := s.states.Get().(*signState)
	defer s.states.Put(st)
	st.params = append(st.params[:0],
		Param{"Action", action},
		Param{"Nonce", strconv.FormatUint(uint64(nonce), 10)},
		Param{"RequestClient", s.program},
		Param{"SecretId", s.SecretID},
		Param{"SignatureMethod", "HmacSHA256"},
		Param{"Timestamp", strconv.FormatInt(now, 10)})
	if s.Token != "" {
		st.params = append(st.params, Param{"Token", s.Token})
	}
	st.params = append(st.params, params...)
	slices.SortFunc(st.params, func(a, b Param) int { return strings.Compare(a.Name, b.Name) })

	st.text = append(append(append(append(st.text[:0], "POST"...), host...), path...), '?')
	for i, p := range st.params {
		if i > 0 {
			st.text = append(st.text, '&')
		}
		st.text = append(append(append(st.text, p.Name...), '='), p.Value...)
	}
	st.mac.Reset()
	st.mac.Write(st.text)
	st.sum = st.mac.Sum(st.sum[:0])
	st.params = append(st.params, Param{"Signature", base64.StdEncoding.EncodeToString(st.sum)})
	defer clear(st.params)
	if slices.Contains(params, wideParam) {
		return appendPacked(dst, action, s.SecretID, st.params)
	}
	for i, p := range st.params {
		if i > 0 {
			dst = append(dst, '&')
		}
		dst = appendEscaped(append(append(dst, p.Name...), '='), p.Value)
	}
	return dst
}

// plain marks the bytes that need no escaping in application/x-www-form-urlencoded.
var plain = func() (t [256]bool) {
	for _, c := range []byte("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.*") {
		t[c] = true
	}
	return t
}()

// appendEscaped appends s form-encoded.
func appendEscaped(dst []byte, s string) []byte {
	const hex = "0123456789ABCDEF"
	for len(s) > 0 {
		n := 0
		for n < len(s) && plain[s[n]] {
			n++
		}
		dst = append(dst, s[:n]...)
		if n == len(s) {
			break
		}
		if c := s[n]; c == ' ' {
			dst = append(dst, '+')
		} else {
			dst = append(dst, '%', hex[c>>4], hex[c&15])
		}
		s = s[n+1:]
	}
	return dst
}
