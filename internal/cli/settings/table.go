package settings

import (
	"reflect"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// QueueTable returns the settings of a queue, with their defaults. The ranges are the widest that a server with the default limits
// accepts from the SDK.
func QueueTable() api.SettingTable {
	l := api.DefaultLimits()
	l.MsgRetentionSeconds.Min, l.VisibilityTimeout.Min = api.MinShortRetention, 0
	return api.QueueTable(new(api.QueueSettings), new(api.SafeQueueAttributes()), &l)
}

// TopicTable is like QueueTable for a topic.
func TopicTable() api.SettingTable {
	return api.TopicTable(new(api.TopicSettings), new(api.DefaultTopic()), new(api.DefaultLimits()))
}

// SubscriptionTable is like QueueTable for a subscription.
func SubscriptionTable() api.SettingTable {
	defaults := new(api.DefaultSubscription())
	return api.SubscriptionTable(new(api.SubscriptionSettings), defaults, new(api.DefaultLimits()))
}

// Words returns the values that the flag of a setting accepts, in alphabetical order.
func Words(row *api.Setting) (words []string) {
	for _, c := range row.Choices {
		words = append(words, c.Word)
	}
	slices.Sort(words)
	return words
}

// FileKey returns the key of a setting in a definition file.
func FileKey(row *api.Setting) string {
	if row.Type == api.MapSetting {
		return row.Flag + "s"
	}
	return row.Flag
}

// sdkField returns the field for a parameter in a struct of the SDK or in its nested structs. The result is not valid if there is none.
func sdkField(v reflect.Value, name string) reflect.Value {
	for i := range v.NumField() {
		tag, tagged := v.Type().Field(i).Tag.Lookup("param")
		if first, _, _ := strings.Cut(tag, ","); first == name {
			return v.Field(i)
		}
		if !tagged && v.Field(i).Kind() == reflect.Struct {
			if nested := sdkField(v.Field(i), name); nested.IsValid() {
				return nested
			}
		}
	}
	return reflect.Value{}
}

// setField stores a value in a field, or in a new variable to which the field then points.
func setField(field, value reflect.Value) {
	if field.Kind() == reflect.Pointer {
		field.Set(reflect.New(field.Type().Elem()))
		field = field.Elem()
	}
	field.Set(value.Convert(field.Type()))
}

// FromAttributes returns the settings of the SDK that give a queue, a topic or a subscription the attributes. Each setting is given,
// also if it is empty, unless the service has not reported it.
func FromAttributes[S any](table api.SettingTable, attributes any) (settings S) {
	for _, row := range table {
		to, from := sdkField(reflect.ValueOf(&settings).Elem(), row.Name), sdkField(reflect.ValueOf(attributes).Elem(), row.Name)
		switch {
		case !from.IsValid(), row.Secret, (row.Range.Min > 0 || row.IsSet != nil) && from.IsZero():
		case row.Type == api.ListSetting:
			to.Set(reflect.ValueOf(append([]string{}, from.Interface().([]string)...)))
		case from.Kind() == reflect.Pointer && from.IsNil() && row.Type == api.TextSetting && row.Choices != nil:
			setField(to, reflect.ValueOf(row.Text())) // the default
		case from.Kind() == reflect.Pointer && from.IsNil():
			setField(to, reflect.Zero(from.Type().Elem()))
		default:
			setField(to, reflect.Indirect(from))
		}
	}
	return settings
}
