package settings

import (
	"fmt"
	"reflect"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// The functions here convert the settings of the SDK, so that commands judge them by the server's rules; see
// api.Ineffective.

// QueueChange returns the numbers and switches that s gives.
func QueueChange(s *client.Settings) *api.QueueSettings {
	change := new(api.QueueSettings)
	give(change.Table(), *s)
	return change
}

// StoredQueue returns the attributes of a queue with the complete settings s, or nil if s is nil.
func StoredQueue(s *client.Settings) *api.QueueAttributes {
	if s == nil {
		return nil
	}
	return QueueChange(s).Result("", nil)
}

// SubscriptionChange returns the settings that s gives, except maps.
func SubscriptionChange(s *client.Subscription) *api.SubscriptionSettings {
	change := new(api.SubscriptionSettings)
	give(change.Table(), *s)
	if s.Protocol != "" {
		change.Protocol, change.Endpoint = new(api.Protocol(s.Protocol)), &s.Endpoint
	}
	return change
}

// StoredSubscription is like StoredQueue.
func StoredSubscription(s *client.Subscription) *api.Subscription {
	if s == nil {
		return nil
	}
	return SubscriptionChange(s).Result(nil)
}

// give copies the given settings from a struct of the SDK to the change of the table. It checks no ranges.
func give(table api.SettingTable, settings any) {
	for i := range table {
		row := &table[i]
		field := sdkField(reflect.ValueOf(settings), row.Name)
		if !field.IsValid() || field.IsZero() || row.Type == api.MapSetting || row.Type == api.CompoundSetting {
			continue
		}
		switch v := reflect.Indirect(field).Interface().(type) {
		case []string:
			*row.Given.(**[]string) = &v
		case time.Duration:
			row.GiveNumber(int64(v / time.Second))
		case bool:
			row.GiveNumber(map[bool]int64{true: 1}[v])
		case int, int64:
			row.GiveNumber(reflect.ValueOf(v).Int())
		default:
			_ = row.Parse(fmt.Sprint(v)) // the server refuses an invalid text
		}
	}
}

// RefuseTolerated returns an error for the first value that the server accepts only because Tencent's clients send it.
// The server refuses the others.
func RefuseTolerated(values []api.Ineffective) error {
	for _, v := range values {
		if v.Tolerated {
			return exit.Usagef("--%s would have no effect, because %s", v.Flag, v.Cause)
		}
	}
	return nil
}
