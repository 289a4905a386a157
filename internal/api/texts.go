package api

import (
	"fmt"
	"strings"
)

// JoinIDs formats ids as "1, 2".
func JoinIDs[ID NodeID | SetID](ids []ID) string {
	var numbers []string
	for _, id := range ids {
		numbers = append(numbers, fmt.Sprint(id))
	}
	return strings.Join(numbers, ", ")
}

// NameSets formats set numbers as "set 1" or "sets 1, 2".
func NameSets(sets []SetID) string {
	if len(sets) == 1 {
		return "set " + JoinIDs(sets)
	}
	return "sets " + JoinIDs(sets)
}

// Shorten cuts a text after limit bytes, and marks the cut. The audit log stores the result, so it must not change.
func Shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "…"
}
