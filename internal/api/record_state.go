package api

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
)

// RecordState describes a MessageRecord as it was written. A record can show an attribute twice, in msgHeaders and in
// msgAttributes. Without the state, cmq send could not tell a removed header from an added attribute.
//
//	checksum of msgAttributes | space | checksum of a header | space | checksum of the next header …
//
// A checksum is a CRC-32 in eight hexadecimal digits. It covers decoded values, so a script may reformat the JSON.
type RecordState string

// recordStateOf returns "" unless the fields have both forms.
func recordStateOf(f *MessageFields) RecordState {
	if f.Headers == "" || f.Attributes == "" {
		return ""
	}
	var headers map[string]string
	var list []TypedAttribute
	if json.Unmarshal([]byte(f.Headers), &headers) != nil || json.Unmarshal([]byte(f.Attributes), &list) != nil {
		return ""
	}
	sums := []string{attributesChecksum(list...)}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		sums = append(sums, headerChecksum(name, headers[name]))
	}
	return RecordState(strings.Join(sums, " "))
}

// HadAttributes reports whether the record was written with exactly this list in msgAttributes.
func (s RecordState) HadAttributes(list []TypedAttribute) bool {
	return strings.HasPrefix(string(s), attributesChecksum(list...))
}

// HadHeader reports whether the record was written with this header and value.
func (s RecordState) HadHeader(name, value string) bool {
	return strings.Contains(string(s), " "+headerChecksum(name, value))
}

func headerChecksum(name, value string) string {
	return attributesChecksum(TypedAttribute{Name: name, Value: []byte(value)})
}

func attributesChecksum(list ...TypedAttribute) string {
	sum := crc32.NewIEEE()
	for _, a := range list {
		fmt.Fprintf(sum, "%s\x00%s\x00%d\x00%s", a.Name, a.Type, len(a.Value), a.Value)
	}
	return fmt.Sprintf("%08x", sum.Sum32())
}
