package console

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// settingFields returns a field for each row of a table of settings, except lists and compound settings. The catalog has the label and
// the hint of a row under its name, after one of the prefixes. A row without them gets the words of the command line.
func (v *pageRequest) settingFields(table api.SettingTable, prefixes ...string) (fields []*field) {
	for i := range table {
		row := &table[i]
		if row.Type == api.ListSetting || row.Type == api.CompoundSetting || slices.Contains(notInForms, row.Name) {
			continue
		}
		item := v.settingField(row)
		item.Label = v.catalog.term(strings.ToUpper(row.Flag[:1]) + row.Label()[1:])
		for _, prefix := range append([]string{"setting"}, prefixes...) {
			if label := prefix + "." + row.Name; v.catalog.has(label) {
				item.Label = v.t(label)
			}
			switch hint := prefix + "Hint." + row.Name; {
			case v.catalog.has(hint) && row.Type <= api.SecondsSetting:
				item.Hint = v.t(hint, v.settingField(row).Hint)
			case v.catalog.has(hint):
				item.Hint = v.t(hint)
			}
		}
		fields = append(fields, item)
	}
	return fields
}

// notInForms are the settings that have no effect, or that only copies from another cluster need.
var notInForms = []string{"trace", "awsRules", "shards", "confirmation", "authenticateOnUnsubscribe", "region"}

func (v *pageRequest) settingField(row *api.Setting) *field {
	item := &field{Name: row.Name, Flag: row.Flag}
	switch {
	case row.Type == api.MapSetting:
		item.Lines, item.Now = true, entryLines(row.Value.(*api.TextMap).Map())
		item.Each = func(text string) []string { return entryFlags(changedEntries(item.Now, text)) }
		item.Entries = true
	case row.Choices != nil:
		item.Now, item.Each = row.Text(), func(value string) []string { return []string{row.Word(value)} }
		for _, c := range row.Choices {
			item.Options = append(item.Options, option{c.Value, v.catalog.term(c.Value)})
		}
	case row.Type == api.SwitchSetting:
		item.Now, item.Options = strconv.FormatBool(!row.IsZero()), []option{{"false", v.t("value.off")}, {"true", v.t("value.on")}}
	case row.Type == api.SecondsSetting:
		item.Duration, item.Now, item.Hint = true, formatShortDuration(row.Number()), v.durationRangeHint(row.Range)
		if row.IsSet != nil && !*row.IsSet {
			item.Now = ""
		}
	case row.IsNumber():
		item.Now, item.Hint = row.Text(), v.numberRangeHint(row.Range)
	case row.Secret && !row.IsZero():
		item.Secret, item.Now = true, secretMask
	default:
		item.Secret, item.Now = row.Secret, row.Text()
	}
	return item
}

// read adds the settings that the form changes to the table's change. It validates them as the API does; see form.err.
func (f *form) read(table api.SettingTable) {
	for i := range table {
		row := &table[i]
		switch item := f.field(row.Name); {
		case !item.changed():
		case row.Type == api.SwitchSetting:
			row.GiveNumber(map[string]int64{"true": 1}[item.Value])
		case row.Type == api.SecondsSetting:
			row.GiveNumber(*f.seconds(row.Name, row.Range))
		case row.Type == api.BytesSetting:
			row.GiveNumber(*f.number(row.Name, row.Range, parseSize))
		case row.IsNumber():
			row.GiveNumber(*f.number(row.Name, row.Range, parseNumber))
		case row.Type == api.MapSetting:
			wellFormed := !slices.ContainsFunc(nonBlankLines(item.Value), func(line string) bool { return !strings.Contains(line, "=") })
			f.check(row.Name, wellFormed && row.Parse(string(api.Payload(changedEntries(item.Now, item.Value)))) == nil)
		default:
			f.check(row.Name, row.Parse(item.Value) == nil)
		}
	}
}

// entryLines shows tags or attributes as lines of the form NAME=VALUE.
func entryLines(entries map[string]string) string {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		lines = append(lines, strings.NewReplacer("\r", " ", "\n", " ").Replace(name+"="+entries[name]))
	}
	return strings.Join(lines, "\n")
}

// changedEntries compares two texts of entryLines, and returns nil for each removed entry. A line that is the same in both changes
// nothing, so an entry keeps the line breaks that the form cannot show.
func changedEntries(before, after string) map[string]*string {
	old, changed := nonBlankLines(before), make(map[string]*string)
	for _, line := range old {
		if name, _, _ := strings.Cut(line, "="); !slices.Contains(nonBlankLines(after), line) {
			changed[name] = nil
		}
	}
	for _, line := range nonBlankLines(after) {
		if name, value, _ := strings.Cut(line, "="); !slices.Contains(old, line) {
			changed[name] = &value
		}
	}
	return changed
}

// entryFlags formats the result of changedEntries as the values of a flag.
func entryFlags(changed map[string]*string) (values []string) {
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		if changed[name] == nil {
			values = append(values, name+"-")
		} else {
			values = append(values, name+"="+*changed[name])
		}
	}
	return values
}
