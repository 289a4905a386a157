package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The settings and attributes of queues, topics and subscriptions name their parameters in the field tag "param". Options follow the
// name, separated by commas:
//
//	number     a switch that the API writes as 0 or 1
//	checked    other services ignore the setting without an error, so a dry run precedes a request that turns it on
//	confirmed  like checked, and the response must name the setting; each new setting needs this during an upgrade

// Entries are the tags, the AWS attributes or the push headers of a queue, a topic or a subscription. In settings, they
// change only the entries that they name.
type Entries struct {
	Values map[string]string
	Remove []string // only in settings
}

// param is the tag of a field.
type param struct {
	name    string
	options []string
}

// taggedFields returns the fields of a struct that have a parameter, including those of nested structs.
func taggedFields(v reflect.Value) iter.Seq2[param, reflect.Value] {
	return func(yield func(param, reflect.Value) bool) {
		for i := range v.NumField() {
			tag, tagged := v.Type().Field(i).Tag.Lookup("param")
			if words := strings.Split(tag, ","); tagged && !yield(param{words[0], words[1:]}, v.Field(i)) {
				return
			}
			if tagged || v.Field(i).Kind() != reflect.Struct {
				continue
			}
			for p, field := range taggedFields(v.Field(i)) {
				if !yield(p, field) {
					return
				}
			}
		}
	}
}

// encode returns the parameters for the value of a setting.
func (p param) encode(field reflect.Value) []Param {
	var text string
	switch v := reflect.Indirect(field).Interface().(type) {
	case SiteMode:
		return v.params()
	case time.Time:
		return rewindTimeParams(v)
	case []string:
		if len(v) == 0 && p.name == "filterHeader" { // an empty value removes the filter
			v = []string{""}
		}
		return withList(nil, p.name, v)
	case DeadLetterPolicy:
		text = v.wire()
	case Entries:
		text = v.wire()
	case time.Duration:
		text = seconds(v)
	case bool:
		text = strconv.FormatBool(v)
		if slices.Contains(p.options, "number") {
			text = map[bool]string{false: "0", true: "1"}[v]
		}
	default:
		text = fmt.Sprint(v)
	}
	return []Param{{p.name, text}}
}

// wire returns a JSON merge patch.
func (e *Entries) wire() string {
	patch := make(map[string]*string)
	for _, key := range e.Remove {
		patch[key] = nil
	}
	for key, value := range e.Values {
		patch[key] = &value
	}
	text, _ := json.Marshal(patch) // a map of strings always has a JSON form
	return string(text)
}

// decode sets a field from the member of a response.
func (p param) decode(member json.RawMessage, field reflect.Value) (err error) {
	var number int64
	switch to := field.Addr().Interface().(type) {
	case *time.Duration:
		err = json.Unmarshal(member, &number)
		*to = time.Duration(number) * time.Second
	case **time.Duration:
		*to = new(time.Duration)
		err = p.decode(member, reflect.ValueOf(*to).Elem())
	case *time.Time:
		err = json.Unmarshal(member, &number)
		*to = time.Unix(number, 0)
	case *bool:
		*to = string(member) == "true" || string(member) == "1"
	case **DeadLetterPolicy:
		var text string
		err = json.Unmarshal(member, &text)
		*to = parseDeadLetterPolicy(text)
	case **Entries:
		*to = new(Entries)
		err = json.Unmarshal(member, &(*to).Values)
	case *SiteMode: // it has two members; see readAttributes
	default:
		err = json.Unmarshal(member, to)
	}
	return err
}

// wireCompound has the attributes that consist of several members of a response.
type wireCompound struct {
	wireSite
	wireDiscards
}

// readAttributes executes an action, and decodes its response into the tagged fields of the struct to which out points.
func (c *Client) readAttributes(ctx context.Context, action string, params []Param, out any) (compound wireCompound, err error) {
	if c.settingsOnly {
		params = append(params, Param{"settingsOnly", "true"})
	}
	var response json.RawMessage
	if err := c.call(ctx, action, params, always, &response); err != nil {
		return compound, err
	}
	if err := errors.Join(decodeTagged(response, out), json.Unmarshal(response, &compound)); err != nil {
		return compound, fmt.Errorf("%s: the response is malformed: %w", action, err)
	}
	return compound, nil
}

// decodeTagged decodes a JSON object into the tagged fields of the struct to which out points.
func decodeTagged(object []byte, out any) error {
	var members map[string]json.RawMessage
	err := json.Unmarshal(object, &members)
	folded := make(map[string]json.RawMessage) // the documentation and the clients of the published service differ in case
	for name, member := range members {
		folded[strings.ToLower(name)] = member
	}
	for p, field := range taggedFields(reflect.ValueOf(out).Elem()) {
		if member := folded[strings.ToLower(p.name)]; member != nil && err == nil {
			err = p.decode(member, field)
		}
	}
	return err
}

// wireStored is the response to an action that stores settings.
type wireStored struct {
	QueueID        string   `json:"queueId"`
	TopicID        string   `json:"topicId"`
	SubscriptionID string   `json:"subscriptionId"`
	Accepted       []string `json:"acceptedSettings"`
	wirePolicyAccepted
}

// ignored returns an error for which Unsupported is true if the response does not confirm one of the settings.
func (w *wireStored) ignored(action string, settings []string) error {
	for _, name := range settings {
		if !slices.Contains(w.Accepted, name) {
			return &Error{Code: 4000, Module: 10280, Action: action, Message: "the server does not support the setting " + name}
		}
	}
	return nil
}

// tryFirst makes a dry run of a change that a server must not misread, and requires it to confirm these settings.
func (c *Client) tryFirst(ctx context.Context, action string, params []Param, settings []string) error {
	if c.dryRun {
		return nil
	}
	var trial wireStored
	err := c.call(ctx, "Check"+action, params, always, &trial)
	switch {
	case errors.Is(err, ErrNoRights): // only the refusal of the action itself enters the audit log
		return nil
	case err != nil:
		return err
	}
	return trial.ignored(action, settings)
}

// storeSettings executes an action with params and the fields of the struct settings that are not zero. If that turns on a setting
// which a server may ignore, a dry run comes first. It succeeds only in a cluster that has the setting.
func (c *Client) storeSettings(ctx context.Context, action string, params []Param, settings any, safe retrySafety) (out wireStored, err error) {
	var checked, confirmed []string
	for p, field := range taggedFields(reflect.ValueOf(settings)) {
		if field.IsZero() || field.CanInt() && field.Int() < 0 {
			continue
		}
		encoded := p.encode(field)
		params = append(params, encoded...)
		switch {
		case reflect.Indirect(field).IsZero(), slices.Contains(encoded, Param{"shards", "1"}), slices.Contains(encoded, Param{p.name, "{}"}):
		case slices.Contains(encoded, Param{"pacing", AdaptivePacing}):
		case slices.Contains(p.options, "confirmed"):
			checked, confirmed = append(checked, p.name), append(confirmed, p.name)
		case slices.Contains(p.options, "checked"):
			checked = append(checked, p.name)
		}
	}
	if len(checked) > 0 {
		err := c.tryFirst(ctx, action, params, confirmed)
		if Unsupported(err) {
			name := slices.Concat(confirmed, checked)[0]
			return out, fmt.Errorf("nothing was changed, because the setting %s is not available: %w", name, err)
		}
		if err != nil {
			return out, err
		}
	}
	if err := c.call(ctx, action, params, safe, &out); err != nil {
		return out, err
	}
	err = out.ignored(action, confirmed)
	if err != nil && !c.dryRun { // the request has reached an older node than the dry run
		return out, fmt.Errorf("only the other settings were stored: %w", err)
	}
	return out, err
}
