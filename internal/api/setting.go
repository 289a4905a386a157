package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Setting is a row of the table of settings: it describes one setting of a queue, a topic or a subscription, and points to its fields.
// Validation, the parameters of the HTTP APIs, flags, definition files, the console's forms and the reference come from the rows of
// QueueTable, TopicTable and SubscriptionTable. docs/develop/extending.md has the steps for a new row.
type Setting struct {
	Name  string // the parameter of API 2.0, and the tag of the field in the Go SDK
	Flag  string // on the command line and in definition files
	Type  SettingType
	Usage string

	Given any // points to the field of a change, which is a pointer that is nil if the setting was not given
	Value any // points to the attribute
	// IsSet is nil, unless a setting that was never given differs from every value. It then points to the attribute
	// that tells the two apart. Responses, exports and forms have no value for such a setting until it is given.
	IsSet *bool

	Range   Range               // of a number
	Choices []Choice            // if there are any, no other value is allowed
	Invalid *Error              // the error for a value that is not among Choices; default: ErrParameterRange
	Check   func(string) *Error // validates a text that is not empty

	// AddedIn is the gate of a setting that is newer than FloorLevel, and otherwise 0. Below that level, only the zero
	// value is accepted. When the floor reaches the gate, the level moves to the table in core/meta/old_levels.go, and
	// the row gets Confirmed.
	AddedIn SharedLevel
	Section Section

	Published bool // Tencent's API has it: API 3.0 accepts it with a capital letter, and responses have a number even if it is 0
	Fixed     bool // it is chosen at creation
	Secret    bool // responses do not have it
	// Confirmed makes a response name the setting if the request has it. Clients check that, because a server that does
	// not know a setting ignores it without an error. AddedIn implies it.
	Confirmed bool
}

// SettingType says how a setting is written.
type SettingType uint8

// The types. The front ends read lists and compound settings with code of their own.
const (
	CountSetting SettingType = iota
	BytesSetting
	SecondsSetting // the attribute is a time.Duration
	SwitchSetting  // with a Range, it is a number in the API
	TextSetting
	ListSetting
	MapSetting      // a TextMap, which a MapChange changes
	CompoundSetting // it has several flags, and neither Given nor Value
)

// Section groups related settings in forms and responses.
type Section uint8

// The sections.
const (
	GeneralSection Section = iota
	GroupSection
	TransactionSection
	FilterSection
	DeliverySection
	// MetadataSection has tags, and what else AWS clients can set.
	MetadataSection
	// EndpointSection has the new URL of a subscription. Only changes have it: a new subscription, a response and a
	// definition file have the endpoint instead.
	EndpointSection
)

// Choice is one allowed value of a setting. The choices of a boolean attribute are for false and for true.
type Choice struct {
	Value string // in the API
	Word  string // on the command line and in definition files
}

// SettingTable lists settings, in the order in which tools show them.
type SettingTable []Setting

// Find returns the row with this name, or nil.
func (t SettingTable) Find(name string) *Setting {
	if i := slices.IndexFunc(t, func(s Setting) bool { return s.Name == name }); i >= 0 {
		return &t[i]
	}
	return nil
}

// In returns the rows of the sections.
func (t SettingTable) In(sections ...Section) SettingTable {
	return slices.DeleteFunc(slices.Clone(t), func(s Setting) bool { return !slices.Contains(sections, s.Section) })
}

// Changeable returns the rows that are not Fixed.
func (t SettingTable) Changeable() SettingTable {
	return slices.DeleteFunc(slices.Clone(t), func(s Setting) bool { return s.Fixed })
}

// OnlyFixed returns the rows that are Fixed.
func (t SettingTable) OnlyFixed() SettingTable {
	return slices.DeleteFunc(slices.Clone(t), func(s Setting) bool { return !s.Fixed })
}

// Initial returns the rows that a new resource can have.
func (t SettingTable) Initial() SettingTable {
	return slices.DeleteFunc(slices.Clone(t), func(s Setting) bool { return s.Section == EndpointSection })
}

// AnyGiven reports whether the change has one of the settings.
func (t SettingTable) AnyGiven() bool {
	return slices.ContainsFunc(t, func(s Setting) bool { return s.IsGiven() })
}

// RequiredLevel returns the lowest feature level that has all given settings, or 0 if FloorLevel has them.
func (t SettingTable) RequiredLevel() (level SharedLevel) {
	for i := range t {
		if t[i].IsGiven() {
			level = max(level, t[i].AddedIn)
		}
	}
	return level
}

// DropZerosAbove removes the settings that a cluster at this level lacks and that are given as 0, false or "". All its queues, topics and
// subscriptions have that value already, so a client that sends every setting is not refused for them.
func (t SettingTable) DropZerosAbove(level SharedLevel) {
	for i := range t {
		if s := &t[i]; s.AddedIn > level && s.IsSet == nil && s.IsGiven() && s.given().Elem().IsZero() {
			s.given().SetZero()
		}
	}
}

// Apply copies the given settings to their attributes. It skips maps, whose changes can fail.
func (t SettingTable) Apply() {
	for i := range t {
		s := &t[i]
		if !s.IsGiven() || s.Type == MapSetting {
			continue
		}
		if s.IsSet != nil {
			*s.IsSet = true
		}
		switch to := s.Value.(type) {
		case *time.Duration:
			*to = time.Duration(s.GivenNumber()) * time.Second
		case *[]string:
			*to = append([]string(nil), **s.Given.(**[]string)...)
		default:
			s.value().Set(s.given().Elem().Convert(s.value().Type()))
		}
	}
}

func (s *Setting) given() reflect.Value { return reflect.ValueOf(s.Given).Elem() }
func (s *Setting) value() reflect.Value { return reflect.ValueOf(s.Value).Elem() }

// IsGiven reports whether the change has the setting.
func (s *Setting) IsGiven() bool { return s.Given != nil && !s.given().IsNil() }

// Repeats reports whether the change, which must have the setting, gives the attribute of the other row.
func (s *Setting) Repeats(other *Setting) bool { return s.given().Elem().Equal(other.value()) }

// IsZero reports whether the attribute is 0, false or empty. With IsSet, it reports that the setting was never given.
func (s *Setting) IsZero() bool {
	if s.IsSet != nil {
		return !*s.IsSet
	}
	return s.Value == nil || s.value().IsZero()
}

// IsNumber reports whether the API writes the setting as a number.
func (s *Setting) IsNumber() bool {
	return s.Type <= SecondsSetting || s.Type == SwitchSetting && s.Range != Range{}
}

// IsBoolean reports whether the attribute is a bool. That is so for a switch, and for some settings with two Choices.
func (s *Setting) IsBoolean() bool { return s.Value != nil && s.value().Kind() == reflect.Bool }

// NeedsConfirmation reports whether the setting is Confirmed, explicitly or by its level.
func (s *Setting) NeedsConfirmation() bool { return s.Confirmed || s.AddedIn != 0 }

// Label returns the name of the setting for people.
func (s *Setting) Label() string { return strings.ReplaceAll(s.Flag, "-", " ") }

// Number returns the attribute of a number or a switch, in the unit of the API. A switch is 0 or 1.
func (s *Setting) Number() int64 {
	if d, is := s.Value.(*time.Duration); is {
		return int64(*d / time.Second)
	}
	return numberOf(s.value())
}

// GivenNumber is like Number for the value in the change, which must have the setting.
func (s *Setting) GivenNumber() int64 { return numberOf(s.given().Elem()) }

// GivenText returns the value of a text in the change, or "".
func (s *Setting) GivenText() string {
	if !s.IsGiven() {
		return ""
	}
	return s.given().Elem().String()
}

// IsOn reports whether the change turns a switch on.
func (s *Setting) IsOn() bool { return s.IsGiven() && s.GivenNumber() != 0 }

func numberOf(v reflect.Value) int64 {
	switch {
	case v.CanInt():
		return v.Int()
	case v.Bool():
		return 1
	}
	return 0
}

// GiveNumber is the inverse of GivenNumber.
func (s *Setting) GiveNumber(n int64) {
	if v := s.give(); v.CanInt() {
		v.SetInt(n)
	} else {
		v.SetBool(n != 0)
	}
}

// GiveText is the inverse of GivenText.
func (s *Setting) GiveText(text string) { s.give().SetString(text) }

// give adds the setting to the change, and returns its value there.
func (s *Setting) give() reflect.Value {
	s.given().Set(reflect.New(s.given().Type().Elem()))
	return s.given().Elem()
}

// Text returns the attribute of a number, a switch or a text in the form that Parse reads.
func (s *Setting) Text() string {
	switch {
	case s.IsNumber():
		return strconv.FormatInt(s.Number(), 10)
	case s.IsBoolean() && s.Choices != nil:
		return s.Choices[s.Number()].Value
	}
	return fmt.Sprint(s.value())
}

// Word returns how the command line writes a value of the API.
func (s *Setting) Word(value string) string {
	if i := slices.IndexFunc(s.Choices, func(c Choice) bool { return c.Value == value }); i >= 0 {
		return s.Choices[i].Word
	}
	return value
}

// Parse validates the value of a parameter, and adds it to the change. An empty choice counts as not given, because published clients
// send that. Parse does nothing for a list or a compound setting.
func (s *Setting) Parse(text string) *Error {
	switch {
	case s.IsNumber():
		return s.parseNumber(text)
	case s.Type == SwitchSetting:
		i := slices.Index([]string{"0", "1", "false", "true"}, text)
		if i < 0 {
			return ErrParameterType(s.Name)
		}
		s.GiveNumber(int64(i % 2))
	case s.Type == MapSetting:
		return s.parseMapChange(text)
	case s.Type != TextSetting, s.Choices != nil && text == "":
	case s.Choices != nil:
		return s.parseChoice(text)
	default:
		s.GiveText(text)
		if s.Check != nil && text != "" {
			return s.Check(text)
		}
	}
	return nil
}

func (s *Setting) parseNumber(text string) *Error {
	digits := strings.TrimPrefix(text, "-")
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return ErrParameterType(s.Name)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || !s.Range.Contains(n) {
		return ErrParameterRange(s.Name)
	}
	s.GiveNumber(n)
	return nil
}

func (s *Setting) parseChoice(text string) *Error {
	switch i := slices.IndexFunc(s.Choices, func(c Choice) bool { return c.Value == text }); {
	case i < 0 && s.Invalid != nil:
		return s.Invalid
	case i < 0:
		return ErrParameterRange(s.Name)
	case s.IsBoolean():
		s.GiveNumber(int64(i))
	default:
		s.GiveText(text)
	}
	return nil
}

// maxMapChange limits the JSON text of a change of a map. It leaves room for escapes in a map of MaxTextMap bytes.
const maxMapChange = 4 * MaxTextMap

// parseMapChange reads a JSON merge patch (RFC 7396): an object whose members are strings, or null for an entry to remove.
func (s *Setting) parseMapChange(text string) *Error {
	var patch map[string]*string
	if len(text) > maxMapChange || json.Unmarshal([]byte(text), &patch) != nil || patch == nil {
		return s.Refusal(fmt.Sprintf("it must be a JSON object of at most %d bytes, whose members are strings or null", maxMapChange))
	}
	change, kept := new(MapChange), make(map[string]string)
	for _, key := range slices.Sorted(maps.Keys(patch)) {
		if patch[key] == nil {
			change.Remove = append(change.Remove, key)
		} else {
			kept[key] = *patch[key]
		}
	}
	change.Set = NewTextMap(kept)
	if len(patch) > 0 {
		*s.Given.(**MapChange) = change
	}
	return nil
}

// Refusal returns ErrParameterRange for the setting, with a reason.
func (s *Setting) Refusal(why string) *Error {
	refusal := ErrParameterRange(s.Name)
	return refusal.Variant("setting_value", refusal.Then(Fixed(why)))
}

// appendSharedSettings appends the last rows of a queue and of a topic.
func appendSharedSettings(t SettingTable, trace **bool, traced *bool, tags, stored **MapChange, hasTags, hasStored *TextMap) SettingTable {
	return append(t, SettingTable{
		{
			Name: "sitePolicy", Flag: "site-policy", Type: CompoundSetting, Published: true,
			Usage: "with two sites: async acknowledges a send when the active site has stored it, sync when both sites have",
		},
		{
			Name: "trace", Flag: "trace", Type: SwitchSetting, Given: trace, Value: traced, Section: MetadataSection, Published: true,
			Usage: "stored for CMQ clients, without an effect: every message has a trace",
		},
		{
			Name: "tags", Flag: "tag", Type: MapSetting, Given: tags, Value: hasTags, Section: MetadataSection, Confirmed: true,
			Usage: "tag, up to 50; policies can depend on tags",
		},
		awsAttributesSetting(stored, hasStored, "attribute that only AWS clients use, such as Policy or KmsMasterKeyId"),
		{
			Name: "awsRules", Flag: "aws-rules", Type: SwitchSetting, Given: new(*bool), Value: new(bool), Section: MetadataSection,
			Usage: "accept what only AWS clients can otherwise create: their names, a visibility timeout of 0, and chains of dead-letter " +
				"queues with any number of sources; not stored",
		},
	}...)
}

func awsAttributesSetting(given **MapChange, value *TextMap, usage string) Setting {
	return Setting{
		Name: "awsAttributes", Flag: "aws-attribute", Type: MapSetting, Given: given, Value: value, Section: MetadataSection,
		Confirmed: true, Usage: usage,
	}
}
