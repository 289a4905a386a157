package secret

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Reading a ring accepts almost any long line, because such lines already protect data. A key that has not encrypted
// anything yet must also pass the checks in this file. No error quotes a line.

var (
	// keyReference matches an ARN, a URL, and the name of a key at AWS or Google.
	keyReference = regexp.MustCompile(`^(arn:[a-z-]+:|[a-z][a-z0-9+]+://|alias/|projects/[^/]+/(locations|secrets)/)`)
	// templateVariable matches ${NAME}, $NAME, {{.name}} and <name>.
	templateVariable = regexp.MustCompile(`^(\$\{[\w.:/-]+\}|\$[A-Z0-9_]+|\$?\{\{.+\}\}|<[\w-]+>)$`)
	// instruction matches the words, in lower case, with which a sample file asks for a real key.
	instruction = regexp.MustCompile(`\b((change|replace) ?(me|this|with)|placeholder|(example|dummy|your) (.* )?key|` +
		`(key|value|secret|goes) ?here)\b`)
	word         = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)
	alphanumeric = regexp.MustCompile(`^[A-Za-z0-9]+=*$`)
)

// CheckNewKey returns an error if the first key must not begin to encrypt data.
func (r *Ring) CheckNewKey(ctx context.Context) error {
	if err := r.CheckForm(); err != nil {
		return err
	}
	return r.CheckRepeatable(ctx)
}

// CheckForm returns an error if the first line is evidently no key. It accepts passphrases, and does not judge their
// strength.
func (r *Ring) CheckForm() error {
	if err := checkForm((*r.lines.Load())[0]); err != nil {
		return fmt.Errorf("the first key in %s cannot be used as a new key: %w. Generate a key with cmq cluster secret "+
			"and make it the first line; keep the lines that have already encrypted data", r.path, err)
	}
	return nil
}

func checkForm(line string) error {
	words := strings.ToLower(strings.Join(word.FindAllString(line, -1), " "))
	switch {
	case strings.ContainsAny(line[:1], `{["`) && json.Valid([]byte(line)):
		return errors.New("it is JSON, so select only the field that has the key, without quotation marks")
	case keyReference.MatchString(line):
		return errors.New("it is an ARN, a URL or a path, which only names a key")
	case templateVariable.MatchString(line), instruction.MatchString(words),
		alphanumeric.MatchString(line) && hasPattern(line):
		return errors.New("it is a placeholder")
	}
	return nil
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
