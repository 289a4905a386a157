//go:build integration

package manual

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"net/url"
	"slices"
	"strings"
)

type param struct{ name, value string }

// stringToSign follows only the steps in the manual, and shares no code with the server.
func stringToSign(method, host, path string, params []param) string {
	params = slices.Clone(params)
	slices.SortFunc(params, func(a, b param) int { return strings.Compare(a.name, b.name) })
	var pairs []string
	for _, p := range params {
		pairs = append(pairs, strings.ReplaceAll(p.name, "_", ".")+"="+p.value)
	}
	return method + host + path + "?" + strings.Join(pairs, "&")
}

func sign(secretKey, text string) string {
	mac := hmac.New(sha256.New, []byte(secretKey))
	io.WriteString(mac, text)
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// form is the body of a request, in the order given.
func form(params []param) string {
	var pairs []string
	for _, p := range params {
		pairs = append(pairs, url.QueryEscape(p.name)+"="+url.QueryEscape(p.value))
	}
	return strings.Join(pairs, "&")
}
