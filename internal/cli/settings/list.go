package settings

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Item is one setting as it appears in a definition file.
type Item struct {
	Key   string
	Value any  // a string, a number, a bool, a list of strings or a map of strings
	Empty bool // the value is 0, false or empty, or the word for that
	Row   *api.Setting

	shown string // for a table, if it differs from Text
}

// Text formats the value for display.
func (i Item) Text() string {
	switch v := i.Value.(type) {
	case []string:
		return "[" + strings.Join(v, ", ") + "]"
	case map[string]string:
		return "{" + strings.Join(entryTexts(v), ", ") + "}"
	case string:
		if v == "" {
			return "none"
		}
		return output.OneLine(v, 60)
	}
	return fmt.Sprint(i.Value)
}

func entryTexts(entries map[string]string) (texts []string) {
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		texts = append(texts, output.OneLine(name+"="+entries[name], 60))
	}
	return texts
}

// List returns the settings that are given in a struct of the SDK, in the order of the table. It omits secrets.
func List(table api.SettingTable, settings any) (list []Item) {
	for i := range table {
		row := &table[i]
		field := sdkField(reflect.ValueOf(settings), row.Name)
		if !field.IsZero() && !row.Secret {
			list = append(list, itemsOf(row, reflect.Indirect(field))...)
		}
	}
	return list
}

func itemsOf(row *api.Setting, value reflect.Value) []Item {
	item := Item{Key: FileKey(row), Value: value.Interface(), Empty: value.IsZero() && row.IsSet == nil, Row: row}
	switch v := item.Value.(type) {
	case client.DeadLetterPolicy:
		return deadLetterItems(row, v)
	case client.SiteMode:
		return SitePolicies[v].items(row)
	case client.Entries:
		entries := make(map[string]string) // never nil, which JSON would write as null
		maps.Copy(entries, v.Values)
		item.Value, item.Empty = entries, len(entries) == 0
	case []string:
		item.Empty, item.shown = len(v) == 0, strings.Join(v, ", ")
	case time.Duration:
		item.Value, item.shown = output.Duration(v), v.String()
	case string:
		item.Empty = item.Empty || (row.Name == "pacing" && v == client.AdaptivePacing)
	case bool:
		item.shown = "yes"
	case int:
		if row.Type == api.BytesSetting {
			item.Value, item.shown = withUnit(v), strconv.Itoa(v)+" bytes"
		}
	}
	if row.Choices != nil {
		item.Value = row.Word(fmt.Sprint(item.Value))
	}
	return []Item{item}
}

// withUnit returns a size in bytes, with the suffix K or M if the size is a multiple of that unit.
func withUnit(bytes int) any {
	switch {
	case bytes > 0 && bytes%(1<<20) == 0:
		return strconv.Itoa(bytes>>20) + "M"
	case bytes > 0 && bytes%(1<<10) == 0:
		return strconv.Itoa(bytes>>10) + "K"
	}
	return bytes
}

// Values returns the settings by their keys, for JSON output.
func Values(list []Item) map[string]any {
	values := make(map[string]any)
	for _, item := range list {
		values[item.Key] = item.Value
	}
	return values
}

// Rows returns a table row for each of the keys in first, and then for each other setting that is in use. It omits compound settings and
// the keys in except, which the commands describe in their own words.
func Rows(list []Item, first []string, except ...string) (rows [][]string) {
	rank := func(item Item) uint { return uint(slices.Index(first, item.Key)) } // -1 sorts last
	for _, item := range slices.SortedStableFunc(slices.Values(list), func(a, b Item) int { return cmp.Compare(rank(a), rank(b)) }) {
		row := item.Row
		entries, _ := item.Value.(map[string]string)
		switch {
		case row.Type == api.CompoundSetting, slices.Contains(except, item.Key), item.Empty && !slices.Contains(first, item.Key):
		case entries != nil:
			for _, name := range slices.Sorted(maps.Keys(entries)) {
				rows = append(rows, []string{row.Label(), output.OneLine(name+"="+entries[name], maxShownEntry)})
			}
		case item.shown != "":
			rows = append(rows, []string{row.Label(), item.shown})
		default:
			rows = append(rows, []string{row.Label(), item.Text()})
		}
	}
	return rows
}

// maxShownEntry limits a tag or an attribute in a table, in characters. JSON output has the whole text.
const maxShownEntry = 400
