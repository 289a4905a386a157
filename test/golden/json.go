package golden

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// JSON is like Bytes, for a format that is the JSON encoding of a Go type and exists from the given feature level on. It fills every field of the value
// that pointer points to, and requires the encoding to contain each example of the format in bytes.txt. So no field may be removed, renamed or given
// another type. A field may be added, because readers ignore unknown fields. The format then needs a further example, which protects that field.
func JSON(t testing.TB, format string, level any, pointer any) {
	t.Helper()
	fill(reflect.ValueOf(pointer).Elem(), nil)
	text, err := json.Marshal(pointer)
	require.NoError(t, err)
	var now any
	require.NoError(t, json.Unmarshal(text, &now))
	known, complete := examplesOf(t, format), false
	for _, e := range known {
		var was any
		require.NoError(t, json.Unmarshal([]byte(e.text), &was))
		if !contains(now, was) {
			e.reportChange(t, string(text))
			return
		}
		complete = complete || contains(was, now)
	}
	switch {
	case len(known) == 0:
		reportNew(t, format, level, string(text))
	case !complete:
		t.Errorf("A format has new fields. Put this line into test/golden/bytes.txt, under \"## %s\", with the unreleased feature level in place of N:\n"+
			"%s, version N: %s", unreleased, format, text)
	}
}

// fill sets v to a value that is not zero and depends only on its type. outer lists the types that enclose v, which ends a recursion.
func fill(v reflect.Value, outer []reflect.Type) {
	if slices.Contains(outer, v.Type()) {
		return
	}
	outer = append(outer, v.Type())
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0).UTC()))
	case kind == reflect.Struct && v.NumField() == 1 && !v.Field(0).CanSet() && v.CanSet() && json.Unmarshal([]byte(`"AQ=="`), v.Addr().Interface()) == nil:
		// opaque bytes, such as api.PackedAttributes, get the same value as a []byte
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, outer)
		}
	case !v.CanSet(): // an unexported field
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString("a")
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(1.5)
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), outer)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), outer)
	case kind == reflect.Array:
		for i := range v.Len() {
			fill(v.Index(i), outer)
		}
	case kind == reflect.Map:
		key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, outer)
		fill(element, outer)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, element)
	}
}

// contains reports whether the decoded JSON value "now" has every field and every list element of the value "was", at any depth.
func contains(now, was any) bool {
	switch was := was.(type) {
	case map[string]any:
		now, ok := now.(map[string]any)
		for k := range was {
			ok = ok && contains(now[k], was[k])
		}
		return ok
	case []any:
		now, ok := now.([]any)
		for _, one := range was {
			ok = ok && slices.ContainsFunc(now, func(other any) bool { return contains(other, one) })
		}
		return ok
	}
	return reflect.DeepEqual(now, was)
}
