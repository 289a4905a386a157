package secret

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// Reading a ring accepts almost any long line, because such lines already protect data. A key that has not encrypted
// anything yet must also pass the checks in this file. No error quotes a line.

// maxKeyBytes admits generous keys, but not the ciphertext in which a key service wraps a key.
const maxKeyBytes = 128

// CheckNewKey returns an error if the first key must not begin to encrypt data.
func (r *Ring) CheckNewKey(ctx context.Context) error {
	if err := r.CheckForm(); err != nil {
		return err
	}
	return r.CheckRepeatable(ctx)
}

// CheckForm returns an error unless the first key looks like random bytes in hex or Base64.
func (r *Ring) CheckForm() error {
	if err := checkForm((*r.lines.Load())[0]); err != nil {
		return fmt.Errorf("the first key in %s cannot be used as a new key: %w. A key is %d to %d random bytes in hex "+
			"or base64, alone on its line. Generate one with cmq cluster secret and make it the first line; keep the "+
			"lines that have already encrypted data", r.path, err, randomBytes, maxKeyBytes)
	}
	return nil
}

func checkForm(line string) error {
	decoded, err := hex.DecodeString(line)
	isHex := err == nil || errors.Is(err, hex.ErrLength)
	if !isHex {
		encoding := base64.RawStdEncoding
		if strings.ContainsAny(line, "-_") {
			encoding = base64.RawURLEncoding
		}
		decoded, err = encoding.DecodeString(strings.TrimRight(line, "="))
	}
	switch {
	case strings.HasPrefix(line, "{") || strings.HasPrefix(line, "["):
		return errors.New("it looks like JSON, so select only the field that has the key")
	case strings.HasPrefix(line, "arn:") || strings.Contains(line, "://"):
		return errors.New("it is an ARN or a URL, which only names a key")
	case strings.ContainsAny(line, `"'`):
		return errors.New("it contains quotation marks")
	case err != nil:
		return errors.New("it is neither valid hex nor valid base64")
	case len(decoded) < randomBytes || len(decoded) > maxKeyBytes:
		return fmt.Errorf("it has %d bytes", len(decoded))
	case isPlaceholder(line, decoded, isHex):
		return errors.New("it looks like a name or a placeholder, and is not random")
	}
	return nil
}

// isPlaceholder recognizes what people type. The chance that it refuses a key of New is below one in 10^10, and that
// for random bytes in Base64 is about one in a million.
func isPlaceholder(line string, decoded []byte, isHex bool) bool {
	text := strings.TrimSpace(string(decoded))
	if !strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' }) {
		// A key service may encode a key that was text already, so the inner text decides.
		return strings.Contains(text, " ") || strings.HasPrefix(text, `{"`) || hasPattern(text) || hasKnownWord(text)
	}
	return hasPattern(line) || hasPattern(string(decoded)) || hasKnownWord(line) || (!isHex && isMadeOfWords(line))
}

// hasPattern reports whether s repeats a long part, or mostly counts upwards or stands still.
func hasPattern(s string) bool {
	const longPart = 12
	steps := 0
	for i := 1; i < len(s); i++ {
		if s[i]-s[i-1] <= 1 {
			steps++
		}
		if i+longPart <= len(s) && strings.Contains(s[i:], s[i-1:][:longPart]) {
			return true
		}
	}
	return 2*steps >= len(s)
}

func hasKnownWord(s string) bool {
	s = strings.ToLower(s)
	for word := range strings.FieldsSeq("change replace example placeholder secret password storage encrypt keyring") {
		if strings.Contains(s, word) {
			return true
		}
	}
	return false
}

// isMadeOfWords reports whether the letters of a line in Base64 are distributed like those of a name or a sentence.
func isMadeOfWords(line string) bool {
	lower, upper := 0, 0
	for _, c := range line {
		switch {
		case unicode.IsLower(c):
			lower++
		case unicode.IsUpper(c):
			upper++
		}
	}
	if lower == 0 || upper == 0 { // a random key in one case, such as Base32, has digits and no separators
		return lower+upper == len(line) || strings.ContainsAny(line, "-_/+")
	}
	return 5*max(lower, upper) >= 4*len(line)
}
