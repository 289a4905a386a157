package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMaskURL(t *testing.T) {
	for name, row := range map[string][2]string{
		"no credentials":           {"https://example.com/a@b?shop=7&mail=a@b", "https://example.com/a@b?shop=7&mail=a@b"},
		"user and password":        {"http://shop:p%40ss@example.com:81/paid", "http://***@example.com:81/paid"},
		"at sign in the password":  {"http://shop:a@b@example.com", "http://***@example.com"},
		"API key as the user name": {"https://sk_live@[::1]/", "https://***@[::1]/"},
		"query parameters":         {"https://example.com?Access_Token=a=b&n=1&%73ig=c&key=", "https://example.com?Access_Token=***&n=1&%73ig=***&key="},
		"token after a semicolon":  {"/in?a=1;b=2;token=c&n=1;m=2", "/in?a=1;b=2;token=***&n=1;m=2"},
		"semicolon in a token":     {"/in?token=a;b=c", "/in?token=***"},
		"path without a host":      {"/in?api_key=a", "/in?api_key=***"},
		"mail address":             {"ops@example.com", "ops@example.com"},
	} {
		address, want := row[0], row[1]
		require.Equal(t, want, MaskURL(address), name)
		require.Equal(t, want != address, HasCredentials(address), name)
		require.Equal(t, want != address, IsMasked(want), name)
		require.False(t, IsMasked(address), name)
	}
}

func TestHidePath(t *testing.T) {
	for address, want := range map[string]string{
		"https://example.com/services/T1/secret":  "https://***@example.com/***",
		"http://shop:word@[::1]:81/a@b?c=d":       "http://***@[::1]:81/***",
		"https://example.com?secret":              "https://***@example.com/***",
		"https://example.com/?to=a@other.example": "https://***@example.com/***",
		"https://example.com/":                    "https://example.com/",
		"https://shop:word@example.com":           "https://***@example.com",
		"orders":                                  "orders",
	} {
		require.Equal(t, want, HidePath(address))
		require.Equal(t, want, HidePath(want))
		require.Equal(t, want != address, IsMasked(want), address)
		require.False(t, HasHiddenPath(address), address)
		require.False(t, HasCredentials(want), address)
	}
	require.True(t, IsMasked("https://example.com/***"), "the audit log has this form")
}
