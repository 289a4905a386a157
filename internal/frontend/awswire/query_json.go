package awswire

import (
	"cmp"
	"reflect"
	"strings"
)

// listNames has the names that AWS gives two lists in this encoding, where they are null if empty.
var listNames = map[string]string{"Messages": "messages", "QueueUrls": "queueUrls"}

// EncodeResponseAsJSON is EncodeResponse for a Query request that asks for JSON. As in XML, a map is a list of entries.
func EncodeResponseAsJSON(action, requestID string, result any) []byte {
	response := map[string]any{"ResponseMetadata": map[string]string{"RequestId": requestID}}
	if result != nil {
		response[action+"Result"] = withEntryLists(field{}, reflect.ValueOf(result))
	}
	return appendSlow(nil, map[string]any{action + "Response": response})
}

// withEntryLists converts the value of a field to maps and lists for package json.
func withEntryLists(f field, v reflect.Value) any {
	list := []any{}
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return withEntryLists(f, v.Elem())
	case v.Kind() == reflect.Struct:
		members := make(map[string]any)
		for _, f := range fieldsOf(v.Type()) {
			declared := v.Type().FieldByIndex(f.index)
			name, _, _ := strings.Cut(declared.Tag.Get("json"), ",")
			name = cmp.Or(name, declared.Name)
			value := v.FieldByIndex(f.index)
			switch atAWS := listNames[name]; {
			case atAWS != "" && value.Len() == 0:
				members[atAWS] = nil
			case atAWS != "":
				members[atAWS] = withEntryLists(f, value)
			case !f.omitEmpty || !value.IsZero():
				members[name] = withEntryLists(f, value)
			}
		}
		return members
	case v.Kind() == reflect.Map:
		for _, key := range sortedKeys(v) {
			list = append(list, map[string]any{f.key: key.String(), f.value: withEntryLists(field{}, v.MapIndex(key))})
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		for i := range v.Len() {
			list = append(list, withEntryLists(f, v.Index(i)))
		}
	default:
		return v.Interface()
	}
	return list
}
