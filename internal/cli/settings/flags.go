package settings

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/flagvalue"
	"github.com/opencmq/cmq/internal/cli/output"
)

// tableFlags holds the flags of a table's rows. A flag that is not given changes nothing; a new resource gets the default in its help.
type tableFlags struct {
	table  api.SettingTable
	values map[string]any // by the name of the row; each points to the variable of a flag
}

// add adds a flag for each row, except for compound settings and for flags that exist already.
func (t *tableFlags) add(f *pflag.FlagSet, table api.SettingTable) {
	t.table, t.values = table, make(map[string]any)
	for i := range table {
		if row := &table[i]; row.Type != api.CompoundSetting && f.Lookup(row.Flag) == nil {
			t.values[row.Name] = addFlag(f, row)
		}
	}
}

func addFlag(f *pflag.FlagSet, row *api.Setting) any {
	switch {
	case row.Choices != nil, row.Type == api.TextSetting:
		return f.String(row.Flag, row.Word(row.Text()), row.Usage)
	case row.Type == api.SwitchSetting:
		return f.Bool(row.Flag, false, row.Usage)
	case row.Type == api.ListSetting:
		return f.StringArray(row.Flag, nil, row.Usage)
	case row.Type == api.MapSetting:
		entries := new(Entries)
		f.Var(entries, row.Flag, row.Usage+"; `NAME=VALUE` sets one and NAME- removes one; repeat the flag for several")
		return (*client.Entries)(entries)
	case row.Type == api.SecondsSetting:
		d := new(time.Duration)
		flagvalue.DurationVar(f, d, row.Flag, time.Duration(row.Number())*time.Second, row.Usage)
		return d
	case row.Type == api.BytesSetting:
		size := new(int)
		flagvalue.SizeVar(f, size, row.Flag, int(row.Number()), row.Usage)
		return size
	}
	return f.Int64(row.Flag, row.Number(), row.Usage)
}

// read stores the values of the given flags in the struct of the SDK to which settings points.
func (t *tableFlags) read(f *pflag.FlagSet, settings any) error {
	for i := range t.table {
		row := &t.table[i]
		if t.values[row.Name] == nil || !f.Changed(row.Flag) {
			continue
		}
		value := reflect.ValueOf(t.values[row.Name]).Elem()
		if row.Choices != nil {
			chosen, err := parseChoice(row, value.String())
			if err != nil {
				return err
			}
			value = reflect.ValueOf(chosen)
			if n, err := strconv.Atoi(chosen); err == nil {
				value = reflect.ValueOf(n)
			}
		}
		setField(sdkField(reflect.ValueOf(settings).Elem(), row.Name), value)
	}
	return nil
}

// parseChoice maps the value of a flag to the corresponding API value.
func parseChoice(row *api.Setting, word string) (string, error) {
	if i := slices.IndexFunc(row.Choices, func(c api.Choice) bool { return c.Word == word }); i >= 0 {
		return row.Choices[i].Value, nil
	}
	if row.IsNumber() && len(row.Choices) == 2 {
		return "", exit.Usagef("--%s %q is neither %s nor %s", row.Flag, word, row.Choices[0].Word, row.Choices[1].Word)
	}
	return "", exit.Usagef("--%s %q is not valid; use one of: %s", row.Flag, word, strings.Join(Words(row), ", "))
}

// Entries is the value of a flag for tags or attributes.
type Entries client.Entries

// Set accepts NAME=VALUE, and NAME- to remove an entry.
func (e *Entries) Set(text string) error {
	name, value, hasValue := strings.Cut(text, "=")
	removed, removes := strings.CutSuffix(text, "-")
	switch {
	case hasValue && e.Values == nil:
		e.Values = map[string]string{name: value}
	case hasValue:
		e.Values[name] = value
	case removes:
		e.Remove = append(e.Remove, removed)
	default:
		return exit.Usagef("write NAME=VALUE, or %s- to remove it", output.OneLine(text, output.MaxErrorChars))
	}
	return nil
}

func (e *Entries) String() string { return strings.Join(entryTexts(e.Values), ", ") }

// Type implements pflag.Value.
func (e *Entries) Type() string { return "entry" }
