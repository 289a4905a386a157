package api

import (
	"net/url"
	"slices"
	"strings"
)

// Mask replaces a credential, or a name that the caller has no permission to see.
const Mask = "***"

// credentialWords mark a query parameter as a credential if its name contains one of them.
var credentialWords = []string{"auth", "code", "credential", "hmac", "jwt", "key", "pass", "pw", "secret", "session", "sig", "token"}

// MaskURL replaces the credentials in a URL by Mask: the user name with its password, and the values of query parameters that are named like
// a credential. The user name is included because many services take an API key in its place. All other bytes stay as they are.
func MaskURL(address string) string {
	return replaceCredentials(address, func(string) string { return Mask })
}

// HasCredentials reports whether a URL contains anything that MaskURL would replace.
func HasCredentials(address string) bool { return MaskURL(address) != address }

// CredentialsIn returns the parts of a URL that MaskURL replaces, as they are written.
func CredentialsIn(address string) (list []string) {
	replaceCredentials(address, func(credential string) string {
		list = append(list, credential)
		return credential
	})
	return list
}

// HidePath is MaskURL for a reader who may see only the scheme and the host, because the path or the query of a webhook
// is often its only credential. If the URL has either, the result is SCHEME://***@HOST/***. The masked user makes nodes
// and commands of release 0.9.0 refuse to store the result as a URL.
func HidePath(address string) string {
	scheme, host, rest := splitURL(address)
	if rest == "" || rest == "/" {
		return MaskURL(address)
	}
	return scheme + "://" + Mask + "@" + host + "/" + Mask
}

// HasHiddenPath reports whether a URL has Mask in the place of its path and query.
func HasHiddenPath(address string) bool {
	_, _, rest := splitURL(address)
	return rest == "/"+Mask
}

// splitURL returns the scheme, the host with its port, and all that follows. They are empty if the text is no URL.
func splitURL(address string) (scheme, host, rest string) {
	scheme, authority, isURL := strings.Cut(address, "://")
	if !isURL {
		return "", "", ""
	}
	if end := strings.IndexAny(authority, "/?#"); end >= 0 {
		rest = authority[end:]
		authority = authority[:end]
	}
	return scheme, authority[strings.LastIndexByte(authority, '@')+1:], rest
}

// IsMasked reports whether a URL has Mask in the place of a credential, or of its path.
func IsMasked(address string) bool {
	masked := HasHiddenPath(address)
	replaceCredentials(address, func(credential string) string {
		masked = masked || credential == Mask
		return credential
	})
	return masked
}

// replaceCredentials splits the address as url.Parse does, but keeps its spelling and also accepts templates and paths without a host.
func replaceCredentials(address string, replace func(credential string) string) string {
	base, query, hasQuery := strings.Cut(address, "?")
	if scheme, rest, ok := strings.Cut(base, "://"); ok {
		authority, _, _ := strings.Cut(rest, "/")
		if at := strings.LastIndexByte(authority, '@'); at > 0 {
			base = scheme + "://" + replace(rest[:at]) + rest[at:]
		}
	}
	if !hasQuery {
		return base
	}
	parameters := strings.Split(query, "&")
	for i, parameter := range parameters {
		parameters[i] = replaceValue(parameter, replace)
	}
	return base + "?" + strings.Join(parameters, "&")
}

// replaceValue handles the text between two ampersands of a query. Some servers also split it at semicolons, and others do not. So a name
// may begin after a semicolon, and the value of a credential extends to the end of the text.
func replaceValue(parameter string, replace func(credential string) string) string {
	for rest := parameter; rest != ""; {
		name, value, _ := strings.Cut(rest, "=")
		if value != "" && namesCredential(name) {
			return parameter[:len(parameter)-len(value)] + replace(value)
		}
		_, rest, _ = strings.Cut(value, ";")
	}
	return parameter
}

func namesCredential(parameter string) bool {
	if decoded, err := url.QueryUnescape(parameter); err == nil {
		parameter = decoded
	}
	parameter = strings.ToLower(parameter)
	return slices.ContainsFunc(credentialWords, func(word string) bool { return strings.Contains(parameter, word) })
}
