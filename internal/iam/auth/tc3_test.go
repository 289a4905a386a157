package auth

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

type oneKey api.AccessKey

func (k *oneKey) Key(id string) (*api.AccessKey, bool) { return (*api.AccessKey)(k), id == k.ID }

// TestSignedHeaders verifies a published example, and checks that changing any part of it invalidates the signature.
func TestSignedHeaders(t *testing.T) {
	key := &oneKey{ID: "AKIDexample", Secret: "Gu5t9xGARNpq86cd98joQYCN3EXAMPLE", Owner: "alice", Enabled: true}
	now := time.Unix(1700000000, 0)
	v := NewVerifier(Config{Keys: key, Window: time.Minute, Clock: func() time.Time { return now }})
	verify := func(change func(*HeaderRequest, http.Header)) *api.Error {
		h := http.Header{}
		h.Set("Content-Type", "application/json")
		h.Set("X-TC-Timestamp", "1700000000")
		h.Set("Authorization", "TC3-HMAC-SHA256 Credential=AKIDexample/2023-11-14/cmq/tc3_request, SignedHeaders=content-type;host, "+
			"Signature=90633b6811f0a6d15e49ed878b5a9feef3ff0995e1033e4b62f7a3e3520489dc")
		r := &HeaderRequest{Method: "POST", Host: "127.0.0.1:8080", Body: []byte(`{"QueueName":"orders"}`), Header: h.Get}
		change(r, h)
		principal, refusal := v.VerifyHeaders(r)
		require.Equal(t, refusal == nil, principal != nil)
		return refusal
	}
	replace := func(old, with string) func(*HeaderRequest, http.Header) {
		return func(_ *HeaderRequest, h http.Header) {
			h.Set("Authorization", strings.Replace(h.Get("Authorization"), old, with, 1))
		}
	}
	require.Nil(t, verify(func(*HeaderRequest, http.Header) {}))
	require.Nil(t, verify(func(_ *HeaderRequest, h http.Header) { h.Set("Content-Type", "application/json; charset=utf-8") }), "some sign another spelling")
	for name, change := range map[string]func(*HeaderRequest, http.Header){
		"body":        func(r *HeaderRequest, _ http.Header) { r.Body = []byte(`{"QueueName":"other"}`) },
		"method":      func(r *HeaderRequest, _ http.Header) { r.Method = "GET" },
		"host":        func(r *HeaderRequest, _ http.Header) { r.Host = "127.0.0.2:8080" },
		"query":       func(r *HeaderRequest, _ http.Header) { r.Query = "a=b" },
		"time":        func(_ *HeaderRequest, h http.Header) { h.Set("X-TC-Timestamp", "1700000001") },
		"late":        func(_ *HeaderRequest, h http.Header) { h.Set("X-TC-Timestamp", "1699999900") },
		"no time":     func(_ *HeaderRequest, h http.Header) { h.Del("X-TC-Timestamp") },
		"unsigned":    func(_ *HeaderRequest, h http.Header) { h.Set("Authorization", "SKIP") },
		"no host":     replace("content-type;host", "content-type"),
		"date":        replace("2023-11-14", "2023-11-15"),
		"service":     replace("/cmq/", "/tdmq/"),
		"scope":       replace("/tc3_request", ""),
		"signature":   replace("90633b", "90633c"),
		"empty":       replace("90633b6811f0a6d15e49ed878b5a9feef3ff0995e1033e4b62f7a3e3520489dc", ""),
		"payload off": func(_ *HeaderRequest, h http.Header) { h.Set("X-TC-Content-SHA256", "UNSIGNED-PAYLOAD") },
	} {
		require.True(t, verify(change).Equal(api.ErrSignature), name)
	}
	require.Equal(t, api.ErrKeyUnknown, verify(replace("AKIDexample", "AKIDother")))
}
