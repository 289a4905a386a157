package config

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
)

// Shared describes the settings that must agree with other nodes. It reads the files of CA certificates, which a node reloads.
func (c *Config) Shared() (list []drift.Setting) {
	values, keys := map[string]string{}, Keys()
	for _, k := range keys {
		values[k.Name] = format(reflect.ValueOf(c).Elem().FieldByIndex(k.field))
	}
	for _, k := range keys {
		class, value := classes[k.Name], values[k.Name]
		s := drift.Setting{Name: k.Name, Value: value, Default: value == k.Default, Impact: class.impact}
		if k.Name == drift.StorageEncryption { // the effect is compared
			value = "off"
			if c.Storage.Encryption != "off" && c.Storage.KeySource().Given() {
				value = "on"
			}
			s.Value = value
		}
		if k.Name == drift.TLSRequired { // likewise; a new node gets it written, as it may receive data of an old level
			value = strconv.FormatBool(c.TLS.RefusesPlaintext())
			s.Value = value
			s.Default = s.Default && c.TLS.CertFile == ""
		}
		s.Public = len(k.oneof) > 0 || k.kind != reflect.String && k.kind != reflect.Slice
		switch {
		case k.Name == "site.addr": // it is local, but a new node of a linked site needs a listener too
			list = append(list, s)
			continue
		case class.scope == Local, k.Name == class.partOf+fileSuffix: // the file of a secret is described with the secret
			continue
		case class.partOf == "" && !(class.stored && c.Cluster.Join && s.Default):
			s.Digest = digest(k.Name, value, class.inCluster)
			if class.scope == AtBothSites {
				s.SiteDigest = digest(k.Name, value, class.atSites)
			}
		}
		if class.rank != nil {
			s.Rank = class.rank(value)
		}
		if class.file != "" {
			s.Step = fmt.Sprintf(class.file, value)
		}
		if value != "" && (k.Secret || mayContainCredential(k.Name, value)) {
			s.Value, s.Hidden = "", true
		}
		if s.Hidden && k.Secret {
			s.SecretFile = cmp.Or(values[k.Name+fileSuffix], "/etc/cmq/"+k.Name)
		}
		list = append(list, s)
	}
	return list
}

// mayContainCredential reports whether a value that is no secret by itself must be hidden. Gateways take their API keys in the body or
// in the URL, under any name. So only a URL whose query has nothing but placeholders is shown.
func mayContainCredential(name, value string) bool {
	if name != "push.sms_url" && name != "trace.otlp_endpoint" {
		return name == "push.sms_body" || name == "storage.key_command"
	}
	_, query, hasQuery := strings.Cut(value, "?")
	return api.HasCredentials(value) || hasQuery && slices.ContainsFunc(strings.Split(query, "&"), func(parameter string) bool {
		_, text, _ := strings.Cut(parameter, "=")
		return !slices.Contains([]string{"{to}", "{text}", "{id}"}, text)
	})
}

// digestBytes is enough to notice a difference, and too little to identify a random secret. It is enough to test guesses of a weak
// password, so digests go only to other nodes and to the linked site.
const digestBytes = 4

// digest hashes the compared form of a value.
func digest(name, value string, compared func(string) string) string {
	if compared != nil && value != "" {
		value = compared(value)
	}
	sum := sha256.Sum256([]byte(name + "=" + value))
	return hex.EncodeToString(sum[:digestBytes])
}

// The functions below return the compared form of a value that is not empty.

func presence(string) string { return "set" }

func withoutFinalSlash(url string) string { return strings.TrimSuffix(url, "/") }

func unordered(list string) string { return sortedText(strings.Split(list, ",")) }

func addressRanges(list string) string {
	ranges, _ := guard.ParseAllowed(strings.Split(list, ",")) // the configuration is valid
	var texts []string
	for _, r := range ranges {
		texts = append(texts, r.Masked().String())
	}
	return sortedText(texts)
}

// certificates returns the certificates in a PEM file, without their order and the text between them.
func certificates(path string) string {
	data, err := readFile(path)
	if err != nil {
		return "unreadable"
	}
	var list []string
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		list = append(list, string(block.Bytes))
	}
	return "certificates " + sortedText(list)
}

func sortedText(list []string) string {
	slices.Sort(list)
	return strings.Join(slices.Compact(list), ",")
}
