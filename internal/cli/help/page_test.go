package help

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDescriptionKeepsItsStructureWhenWrapped(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"paragraphs":      {"One two\nthree four five six seven.\n\nEight.", "One two three four five\nsix seven.\n\nEight.\n"},
		"table":           {"T:\n  a   one two three four five\n      six\n  bb  x", "T:\n  a   one two three four\n      five six\n  bb  x\n"},
		"steps":           {"T:\n  1. one two three four five\n  2. six", "T:\n  1. one two three four\n     five\n  2. six\n"},
		"file":            {"T:\n  a: 1\n  b: 2", "T:\n  a: 1\n  b: 2\n"},
		"quotes":          {"T:\n  cmq send q 'one two three' --delay 1h", "T:\n  cmq send q \\\n    'one two three' \\\n    --delay 1h\n"},
		"command at last": {"See: cmq key\nIt helps.", "See: cmq key\nIt helps.\n"},
	} {
		p := &page{width: 25}
		p.description(c.text)
		assert.Equal(t, c.want, p.String(), name)
	}
}
