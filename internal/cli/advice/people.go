package advice

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/sentence"
)

// parameterName matches the API parameters that are no plain words.
var parameterName = regexp.MustCompile(`[\w.-]*[a-z][A-Z][\w.-]*`)

// remarksAsFlags replaces the remarks with which the service tells API clients how to follow its advice.
var remarksAsFlags = strings.NewReplacer(
	"(originalQueueId in the API)", "with --from",
	"(keepOriginal in the API)", "with --keep",
	"(position in the API)", "with --position",
	"forcibly (force in the API)", "with --force",
)

// ForPeople rewords the problem that Explain has returned for err: sentences replace the published texts, and flags
// replace the API's parameters. It is not for JSON output, which keeps the service's text.
func (c *Command) ForPeople(err error, problem string) string {
	if e, _ := ServiceErrorOf(err); e != nil && e.Message != "" {
		plain := parameterName.ReplaceAllStringFunc(sentence.In(e.Message), c.flagForWord)
		problem = strings.Replace(problem, e.Message, remarksAsFlags.Replace(plain), 1)
	}
	return sentence.In(problem)
}

// flagForWord returns the flag that sets a parameter. It keeps any other word, and a name that the user has typed.
func (c *Command) flagForWord(word string) string {
	flag := cmp.Or(flagOf(word), map[string]string{"maxTimeToLive": "max-ttl"}[word])
	if flag == "" || (c.Flags != nil && slices.Contains(c.Flags.Args(), word)) {
		return word
	}
	return "--" + flag
}

// ineffectiveAdvice says how to remove a stored value that a change would leave without effect. It returns "" for other
// errors.
func ineffectiveAdvice(e *client.Error) string {
	v := api.Ineffective{Name: cmp.Or(e.Args()...), Stored: true}
	start, _, _ := strings.Cut(v.Refusal().Text, ",")
	said, _, _ := strings.Cut(e.Message, ",") // many errors have this reason
	if said != start || flagOf(v.Name) == "" {
		return ""
	}
	return fmt.Sprintf("remove it with: --%s=%s", flagOf(v.Name), v.Reset())
}
