package config

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/base/nearest"
	"github.com/opencmq/cmq/internal/base/quantity"
	"github.com/opencmq/cmq/internal/iam/oidc"
)

// Key is one setting.
type Key struct {
	Name    string // "auth.secret_id": in the file, sections are nested
	Env     string // "CMQ_AUTH_SECRET_ID"
	Flag    string // "auth-secret-id"
	Doc     string
	Default string // in the syntax of the file
	Secret  bool
	Reload  bool  // a changed value takes effect without a restart
	Scope   Scope // where the value must agree; empty for the settings of an agent

	oneof []string
	size  bool  // the value is a size in bytes
	field []int // index path in Config or Agent
	kind  reflect.Kind
}

// Values returns the allowed values of the setting, or nothing if it is not an enumeration.
func (k *Key) Values() []string { return k.oneof }

// Keys lists all settings of a server, in the order of Config's fields.
func Keys() []Key {
	def := reflect.ValueOf(Default())
	keys := keysOf(def, "", "", nil)
	for i, k := range keys {
		keys[i].Scope = classes[k.Name].scope
		if keys[i].Scope == "" {
			panic("BUG: the setting " + k.Name + " has no row in classes")
		}
	}
	return keys
}

// IsBoolean reports whether the setting takes true or false.
func (k *Key) IsBoolean() bool { return k.kind == reflect.Bool || k.kind == reflect.Pointer }

var toFlagName = strings.NewReplacer(".", "-", "_", "-")

func keysOf(v reflect.Value, prefix, about string, path []int) []Key {
	var keys []Key
	for i := range v.NumField() {
		f := v.Type().Field(i)
		if !f.IsExported() {
			continue
		}
		name := prefix + f.Tag.Get("koanf")
		at := append(append([]int(nil), path...), i)
		doc, isKey := f.Tag.Lookup("doc")
		if f.Anonymous {
			keys = append(keys, keysOf(v.Field(i), prefix, f.Tag.Get("about"), at)...)
			continue
		}
		if !isKey {
			keys = append(keys, keysOf(v.Field(i), name+".", f.Tag.Get("about"), at)...)
			continue
		}
		if about != "" {
			doc = fmt.Sprintf(doc, about)
		}
		reload := f.Tag.Get("reload") != ""
		if reload {
			doc += " SIGHUP reloads this setting."
		}
		keys = append(keys, Key{
			Name:    name,
			Env:     cmp.Or(f.Tag.Get("env"), "CMQ_"+strings.ToUpper(strings.ReplaceAll(name, ".", "_"))),
			Flag:    cmp.Or(f.Tag.Get("flag"), toFlagName.Replace(name)),
			Doc:     doc,
			Default: format(v.Field(i)),
			Secret:  f.Tag.Get("secret") != "",
			Reload:  reload,
			oneof:   strings.Fields(f.Tag.Get("oneof")),
			size:    f.Tag.Get("size") != "",
			field:   at,
			kind:    f.Type.Kind(),
		})
	}
	return keys
}

// format formats a value in the syntax that parse accepts.
func format(v reflect.Value) string {
	switch x := v.Interface().(type) {
	case time.Duration:
		return shortDuration(x)
	case *bool:
		if x == nil {
			return ""
		}
		return strconv.FormatBool(*x)
	case []string:
		return strings.Join(x, ",")
	case []oidc.Config:
		return formatIssuers(x)
	case []Peer:
		parts := make([]string, len(x))
		for i, p := range x {
			parts[i] = p.String()
		}
		return strings.Join(parts, ",")
	default:
		return fmt.Sprint(x)
	}
}

func shortDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// parse sets field from raw, which is a string or a value decoded from YAML.
func (k *Key) parse(field reflect.Value, raw any) error {
	if raw == nil {
		return fmt.Errorf("has no value")
	}
	switch field.Interface().(type) {
	case []oidc.Config:
		issuers, err := parseIssuers(raw)
		field.Set(reflect.ValueOf(issuers))
		return err
	case []Peer:
		peers, err := parsePeers(raw)
		if err != nil {
			return err
		}
		field.Set(reflect.ValueOf(peers))
		return nil
	case []string:
		list, err := parseStrings(raw)
		if err != nil {
			return err
		}
		field.Set(reflect.ValueOf(list))
		return nil
	}
	switch raw.(type) {
	case []any, map[string]any:
		return fmt.Errorf("must be a single value, not a list or section")
	}
	text := fmt.Sprint(raw)
	switch field.Interface().(type) {
	case time.Duration:
		d, err := quantity.ParseDuration(text)
		if err != nil {
			return fmt.Errorf("%q is not a duration with its unit, such as 500ms, 45s or 2h", text)
		}
		field.SetInt(int64(d))
	case int:
		n, err := k.number(text)
		if err != nil {
			return err
		}
		field.SetInt(n)
	case uint64:
		n, err := quantity.ParseInteger(text)
		if err != nil || n < 0 {
			return fmt.Errorf("%q is not a whole number of 0 or more", text)
		}
		field.SetUint(uint64(n))
	case bool:
		b, err := parseBool(text)
		if err != nil {
			return err
		}
		field.SetBool(b)
	case *bool:
		if text == "" {
			field.SetZero()
			return nil
		}
		b, err := parseBool(text)
		if err != nil {
			return err
		}
		field.Set(reflect.ValueOf(&b))
	case string:
		if lower := strings.ToLower(text); slices.Contains(k.oneof, lower) {
			text = lower
		}
		field.SetString(text)
	default:
		panic("BUG: no parser for the type of " + k.Name)
	}
	return nil
}

func parseBool(text string) (bool, error) {
	b, err := strconv.ParseBool(text)
	if err != nil {
		return false, fmt.Errorf("%q is neither true nor false", text)
	}
	return b, nil
}

// number parses an integer. A size may have a unit.
func (k *Key) number(text string) (int64, error) {
	if !k.size {
		n, err := quantity.ParseInteger(text)
		if err != nil {
			return 0, fmt.Errorf("%q is not a whole number", text)
		}
		return n, nil
	}
	n, err := quantity.ParseSize(text)
	if err != nil {
		return 0, fmt.Errorf("%q is not a size in bytes, such as 67108864 or 64MiB", text)
	}
	return n, nil
}

func parseStrings(raw any) ([]string, error) {
	switch x := raw.(type) {
	case string:
		if x == "" {
			return nil, nil
		}
		parts := strings.Split(x, ",")
		for i := range parts {
			parts[i] = strings.TrimSpace(parts[i])
		}
		return parts, nil
	case []any:
		out := make([]string, len(x))
		for i, e := range x {
			out[i] = fmt.Sprint(e)
		}
		return out, nil
	}
	return nil, fmt.Errorf("must be a list")
}

func parsePeers(raw any) ([]Peer, error) {
	const form = `must be a list of {id: 1, peer: "host:port"}, or "1=host:port,2=host:port"`
	var peers []Peer
	switch x := raw.(type) {
	case string:
		parts, err := parseStrings(x)
		if err != nil {
			return nil, err
		}
		for _, part := range parts {
			id, addr, ok := strings.Cut(part, "=")
			n, err := strconv.ParseUint(id, 10, 64)
			if !ok || err != nil {
				return nil, fmt.Errorf("%s; %q is neither", form, part)
			}
			peers = append(peers, Peer{ID: n, Addr: addr})
		}
	case []any:
		for i, e := range x {
			p, err := parsePeer(e)
			if err != nil {
				return nil, fmt.Errorf("%s; entry %d: %w", form, i+1, err)
			}
			peers = append(peers, p)
		}
	default:
		return nil, fmt.Errorf("%s", form)
	}
	return peers, nil
}

func parsePeer(e any) (p Peer, err error) {
	m, ok := e.(map[string]any)
	if !ok {
		return p, fmt.Errorf("%v is not a section with id and peer", e)
	}
	for name, v := range m {
		switch name {
		case "id":
			n, err := quantity.ParseInteger(fmt.Sprint(v))
			if err != nil || n < 0 {
				return p, fmt.Errorf("id %v is not a whole number", v)
			}
			p.ID = uint64(n)
		case "peer":
			p.Addr = fmt.Sprint(v)
		default:
			return p, fmt.Errorf("unknown key %q%s", name, nearest.Hint(name, []string{"id", "peer"}))
		}
	}
	return p, nil
}
