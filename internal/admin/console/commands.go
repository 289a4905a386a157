package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api/terms"
	"github.com/opencmq/cmq/internal/frontend"
)

// shellQuote quotes s so that a shell reads it as one word.
func shellQuote(s string) string {
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=,", r)
	}) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// formatFlags formats pairs of a flag name and a value. It omits pairs with an empty value.
func formatFlags(pairs ...string) string {
	var b strings.Builder
	for pair := range slices.Chunk(pairs, 2) {
		name, value := pair[0], pair[1]
		if name == "sort" || name == "state" || name == "metric" {
			value = terms.Of(value)
		}
		if value != "" {
			b.WriteString(" --" + name + " " + shellQuote(value))
		}
	}
	return b.String()
}

// curl returns a shell script that signs an API request and sends it. The parameters must have the form NAME=VALUE, be sorted, and
// need no escaping.
func (v *pageRequest) curl(do frontend.Action, parameters ...string) string {
	_, host, _ := strings.Cut(v.Address(), "://")
	return fmt.Sprintf(`q="Action=%s&Nonce=1$RANDOM&SecretId=$CMQ_SECRET_ID&SignatureMethod=HmacSHA256&%s"
s=$(printf %%s %s"$q" | openssl dgst -sha256 -hmac "$CMQ_SECRET_KEY" -binary | base64)
curl -sS %s -d "$q" --data-urlencode "Signature=$s"`,
		do, strings.Join(append([]string{"Timestamp=$(date +%s)"}, parameters...), "&"), shellQuote("POST"+host+"/v2/index.php?"), shellQuote(v.Address()+"/v2/index.php"))
}

// Address returns the base URL at which clients reach the cluster.
func (v *pageRequest) Address() string {
	scheme := "http://"
	if v.usesTLS() {
		scheme = "https://"
	}
	if http, _ := v.config.Backend.Endpoints(); len(http) > 0 && http[0] != "" {
		return scheme + http[0]
	}
	return scheme + v.r.Host
}
