package awscall

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// Limits of AWS, in characters.
const (
	maxTagKey   = 128
	maxTagValue = 256
)

// MaxUntagKeys keeps the metadata command that removes tags small. A queue or a topic has far fewer tags.
const MaxUntagKeys = 4 * api.MaxQueueTags

func validTagKey(key string) bool {
	return key != "" && utf8.RuneCountInString(key) <= maxTagKey && awswire.ValidText(key) && !strings.HasPrefix(strings.ToLower(key), "aws:")
}

// CheckTags validates the keys and values of tags. It fails with the error type invalid.
func CheckTags(tags map[string]string, invalid *ErrorType) error {
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		if !validTagKey(key) {
			return invalid.With("The tag key %s is invalid. It must have 1 to %d characters, and must not begin with aws:.", awswire.Quote(key), maxTagKey)
		}
		if utf8.RuneCountInString(tags[key]) > maxTagValue || !awswire.ValidText(tags[key]) {
			return invalid.With("The value of the tag %s must have at most %d characters. %s", awswire.Quote(key), maxTagValue, AllowedCharacters)
		}
	}
	return nil
}

// SetRequestTags gives the tags of a request to the conditions of policies. It must be called before Authorize. It ignores invalid tags,
// because such a request is refused anyway.
func (c *Call) SetRequestTags(tags map[string]string) {
	if len(tags) <= api.MaxQueueTags && CheckTags(tags, new(ErrorType)) == nil {
		c.Caller.RequestTags = api.NewTextMap(tags)
	}
}

// RemoveTags returns the change that removes the tags with these keys. It modifies keys.
func RemoveTags(keys []string) *api.MapChange {
	return &api.MapChange{Remove: slices.DeleteFunc(keys, func(key string) bool { return !validTagKey(key) })}
}
