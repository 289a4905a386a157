package httpcall

import (
	"bytes"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// ParseForm appends the parameters of an application/x-www-form-urlencoded text to params. It decodes in place, so the parameters
// point into text, which must not change while they are in use. source names the text in errors.
//
//	form    = [ pair ] *( "&" [ pair ] )
//	pair    = name [ "=" value ]        no "=" means an empty value
//	name, value: "+" is a space, "%" HEX HEX is one byte, and every other byte stands for itself
func ParseForm(params []auth.Param, text []byte, source string, max int) ([]auth.Param, error) {
	for len(text) > 0 {
		var pair []byte
		pair, text = cutByte(text, '&')
		if len(pair) == 0 {
			continue
		}
		if len(params) >= max {
			return params, api.ErrParameters
		}
		name, value := cutByte(pair, '=')
		name, nameOK := unescape(name)
		value, valueOK := unescape(value)
		if !nameOK || !valueOK {
			return params, api.ErrUnparsable(source)
		}
		if len(name) == 0 {
			return params, api.ErrParameterKey("")
		}
		params = append(params, auth.Param{Name: name, Value: value})
	}
	return params, nil
}

func cutByte(text []byte, separator byte) (before, after []byte) {
	if i := bytes.IndexByte(text, separator); i >= 0 {
		return text[:i:i], text[i+1:]
	}
	return text, text[len(text):]
}

// unescape decodes in place and returns the decoded part, which is not nil.
func unescape(b []byte) (decoded []byte, ok bool) {
	from := firstEscape(b)
	to := from
	for from < len(b) {
		switch c := b[from]; c {
		case '+':
			b[to] = ' '
			from++
		case '%':
			if from+2 >= len(b) {
				return nil, false
			}
			high, low := unhex(b[from+1]), unhex(b[from+2])
			if high|low > 15 {
				return nil, false
			}
			b[to] = high<<4 | low
			from += 3
		default:
			b[to] = c
			from++
		}
		to++
	}
	return b[:to:to], true
}

// firstEscape returns the index of the first '%' or '+', or len(b) if there is none.
func firstEscape(b []byte) int {
	if i := bytes.IndexByte(b, '%'); i >= 0 {
		b = b[:i]
	}
	if i := bytes.IndexByte(b, '+'); i >= 0 {
		return i
	}
	return len(b)
}

// unhex returns the value of a hexadecimal digit, or a value above 15 for any other byte.
func unhex(c byte) byte {
	switch {
	case '0' <= c && c <= '9':
		return c - '0'
	case 'a' <= c && c <= 'f':
		return c - 'a' + 10
	case 'A' <= c && c <= 'F':
		return c - 'A' + 10
	}
	return 0xff
}
