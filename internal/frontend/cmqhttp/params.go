package cmqhttp

import (
	"bytes"
	"cmp"
	"errors"
	"strconv"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// find returns the value of a scalar parameter, or nil if it is missing. It refuses a scalar that is given as a list ("name.1").
func (c *call) find(name string) ([]byte, error) {
	var value []byte
	for i := range c.params {
		given := c.params[i].Name
		if len(given) < len(name) || string(given[:len(name)]) != name {
			continue
		}
		if len(given) == len(name) {
			value = c.params[i].Value
		} else if given[len(name)] == '.' {
			return nil, api.ErrParameterRepeated(name)
		}
	}
	return value, nil
}

// required is like find, but fails if the parameter is missing. The value may be empty.
func (c *call) required(name string) ([]byte, error) {
	value, err := c.find(name)
	if err == nil && value == nil {
		err = api.ErrParameterMissing(name)
	}
	return value, err
}

// queue reads a required queue name and authorizes the action on that queue.
func (c *call) queue(parameter string) (frontend.Target, error) {
	name, err := c.queueName(parameter)
	if err != nil {
		return frontend.Target{}, err
	}
	return c.authorize(name, "")
}

// namedQueue is queue for the usual parameter.
func (c *call) namedQueue() (frontend.Target, error) { return c.queue("queueName") }

// authorize checks the permission and the quotas for the action on the named queue or topic, or on a subscription of the topic.
func (c *call) authorize(name, subscription string) (frontend.Target, error) {
	return c.Authorize(c.backend(), name, subscription)
}

// authorizeAccount authorizes an action that concerns the whole account, such as a list.
func (c *call) authorizeAccount() (frontend.Target, error) { return c.authorize("", "") }

// queueName reads a required parameter that names a queue.
func (c *call) queueName(parameter string) (string, error) {
	return c.nameBy(api.ValidQueueName, parameter, api.ErrQueueName)
}

// name reads a required parameter that names a resource. It returns the error malformed if the value is not a valid name.
func (c *call) name(parameter string, malformed *api.Error) (string, error) {
	return c.nameBy(api.ValidName, parameter, malformed)
}

// nameBy is name with another rule for valid names.
func (c *call) nameBy(valid func([]byte) bool, parameter string, malformed *api.Error) (string, error) {
	value, err := c.required(parameter)
	if err != nil {
		return "", err
	}
	if !valid(value) {
		return "", malformed
	}
	if string(value) != c.lastName {
		c.lastName = string(value)
	}
	return c.lastName, nil
}

// integer reads an optional integer, and returns nil if it is missing. The error is 10360 if the value is not decimal, and 10350 if
// it is out of range.
func (c *call) integer(name string, in api.Range) (*int64, error) {
	value, given, err := c.decimal(name)
	if err != nil || !given {
		return nil, err
	}
	if !in.Contains(value) {
		return nil, api.ErrParameterRange(name)
	}
	return &value, nil
}

// requiredInteger is like integer, but fails if the parameter is missing.
func (c *call) requiredInteger(name string, in api.Range) (int64, error) {
	value, err := c.integer(name, in)
	if value == nil {
		return 0, cmp.Or[error](err, api.ErrParameterMissing(name))
	}
	return *value, nil
}

// integerOr is integer with a default.
func (c *call) integerOr(name string, in api.Range, missing int64) (int64, error) {
	value, err := c.integer(name, in)
	if err != nil || value == nil {
		return missing, err
	}
	return *value, nil
}

// decimal reads an optional integer of any size. A value that does not fit is clamped to the range of int64.
func (c *call) decimal(name string) (value int64, given bool, err error) {
	text, err := c.find(name)
	if err != nil || text == nil {
		return 0, false, err
	}
	value, ok := parseDecimal(text)
	if !ok {
		return 0, false, api.ErrParameterType(name)
	}
	return value, true, nil
}

// parseDecimal accepts only digits with an optional leading '-'. A value that does not fit is clamped to the range of int64.
func parseDecimal(text []byte) (value int64, ok bool) {
	digits := bytes.TrimPrefix(text, []byte("-"))
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
	}
	if len(digits) == 0 {
		return 0, false
	}
	value, _ = strconv.ParseInt(string(text), 10, 64) // returns the nearest limit on overflow
	return value, true
}

// boolean reads an optional boolean, and returns nil if it is missing.
func (c *call) boolean(name string) (*bool, error) {
	text, err := c.find(name)
	if err != nil || text == nil {
		return nil, err
	}
	var on bool
	switch string(text) {
	case "true", "1":
		on = true
	case "false", "0":
	default:
		return nil, api.ErrParameterType(name)
	}
	return &on, nil
}

// list reads a required list parameter that holds the entries of a batch.
func (c *call) list(name string, limit int) ([][]byte, error) {
	values, err := c.entries(name, limit)
	switch {
	case err == errTooMany:
		err = api.ErrParameterBatch(name)
	case err == nil && len(values) == 0:
		err = api.ErrParameterMissing(name)
	}
	return values, err
}

// errTooMany means that a list has more entries than allowed.
var errTooMany = errors.New("too many entries")

// entries returns the values of a list parameter, ordered by their numbers, which must be consecutive from 0 or 1. The result is
// empty if the parameter is missing, and is valid until the next call. More than limit entries fail with errTooMany.
func (c *call) entries(name string, limit int) ([][]byte, error) {
	return c.entriesAs(spelling{name, '.'}, limit)
}

// spelling is how a client writes the names of a list: "name.1", or with another separator.
type spelling struct {
	name      string
	separator byte
}

// entriesAs is like entries, for a list in the given spelling.
func (c *call) entriesAs(as spelling, limit int) ([][]byte, error) {
	c.numbered = c.numbered[:0]
	for i := range c.params {
		number, ok, err := as.number(c.params[i].Name)
		switch {
		case err != nil:
			return nil, err
		case !ok:
			continue
		case len(c.numbered) == limit:
			return nil, errTooMany
		}
		c.numbered = append(c.numbered, numbered{number, c.params[i].Value})
	}
	return c.inOrder(as.name)
}

// numbered is an entry of a list parameter.
type numbered struct {
	number uint64
	value  []byte
}

// inOrder orders c.numbered by number. The numbers are distinct, because names are distinct and numbers have no leading zeros.
func (c *call) inOrder(name string) ([][]byte, error) {
	n := len(c.numbered)
	base := uint64(1)
	for _, e := range c.numbered {
		base = min(base, e.number)
	}
	c.values = append(c.values[:0], make([][]byte, n)...)
	for _, e := range c.numbered {
		if e.number-base >= uint64(n) {
			return nil, api.ErrParameterGap(name)
		}
		c.values[e.number-base] = e.value
	}
	return c.values, nil
}

// number extracts the number from a name such as "name.12". The bare name, "name.", "name.x" and "name.01" are malformed. A number
// that overflows is returned as the largest uint64, and later fails as not consecutive.
func (as spelling) number(given []byte) (number uint64, ok bool, err error) {
	if len(given) < len(as.name) || string(given[:len(as.name)]) != as.name {
		return 0, false, nil
	}
	rest := given[len(as.name):]
	if len(rest) == 0 && as.separator != '.' || len(rest) > 0 && rest[0] != as.separator {
		return 0, false, nil
	}
	if len(rest) < 2 || rest[1] == '0' && len(rest) > 2 {
		return 0, false, api.ErrParameterKey(string(given))
	}
	for _, c := range rest[1:] {
		if c < '0' || c > '9' {
			return 0, false, api.ErrParameterKey(string(given))
		}
	}
	number, _ = strconv.ParseUint(string(rest[1:]), 10, 64) // returns the maximum on overflow
	return number, true, nil
}
