package random

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The layouts, with which a script begins.
const (
	oneCluster       = "cluster"
	twoSites         = "sites"
	sitesWithWitness = "sites-with-witness"
)

// The marks with which a step may end.
const (
	inBackground = "&"
	mustSucceed  = "!"
)

type script struct {
	layout string
	nodes  int // at each site
	steps  []step
}

type step struct {
	verb string
	args arguments
	mark string
}

// arguments have been validated by parseStep.
type arguments []string

func (a arguments) number(i int) int {
	n, _ := strconv.Atoi(a[i])
	return n
}

func (a arguments) duration(i int) time.Duration {
	d, _ := time.ParseDuration(a[i])
	return d
}

func (s step) String() string {
	return strings.Join(strings.Fields(s.verb+" "+strings.Join(s.args, " ")+" "+s.mark), " ")
}

func (s script) String() string {
	lines := []string{fmt.Sprint(s.layout, " ", s.nodes)}
	for _, step := range s.steps {
		lines = append(lines, step.String())
	}
	return strings.Join(lines, "\n") + "\n"
}

var (
	layoutLine   = regexp.MustCompile(`^(cluster|sites|sites-with-witness) [1-7]$`)
	resourceName = regexp.MustCompile(`^[qfsdtnk]\d+$`)
)

// resources returns the names of the queues, topics and keys that the script uses.
func (s script) resources() (names []string) {
	for _, step := range s.steps {
		for _, arg := range step.args {
			if resourceName.MatchString(arg) && !slices.Contains(names, arg) {
				names = append(names, arg)
			}
		}
	}
	return names
}

func parseScript(text string) (s script, err error) {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		switch words := arguments(strings.Fields(line)); {
		case len(words) == 0:
		case s.layout != "":
			step, err := s.parseStep(words)
			if err != nil {
				return s, fmt.Errorf("line %d: %w", i+1, err)
			}
			s.steps = append(s.steps, step)
		case layoutLine.MatchString(strings.Join(words, " ")):
			s.layout, s.nodes = words[0], words.number(1)
		default:
			return s, fmt.Errorf("line %d: the first line must match %s", i+1, layoutLine)
		}
	}
	if s.layout == "" {
		return s, errors.New("the script is empty")
	}
	return s, nil
}

func (s script) parseStep(words []string) (step, error) {
	parsed := step{verb: words[0], args: words[1:]}
	v, known := verbs[parsed.verb]
	if !known {
		return parsed, fmt.Errorf("unknown step %q; see verbs.go", parsed.verb)
	}
	if last := words[len(words)-1]; last == mustSucceed || (last == inBackground && v.client != nil) {
		parsed.args, parsed.mark = words[1:len(words)-1], last
	}
	params := strings.Fields(v.params)
	if len(params) != len(parsed.args) {
		return parsed, fmt.Errorf("usage: %s %s", parsed.verb, v.params)
	}
	for i, param := range params {
		if !s.accepts(param, parsed.args[i]) {
			return parsed, fmt.Errorf("%q is no valid %s in %s %d", parsed.args[i], param, s.layout, s.nodes)
		}
	}
	return parsed, nil
}

// accepts reports whether a word is valid for a parameter. A parameter in lower case stands for itself.
func (s script) accepts(param, word string) bool {
	if first, rest, several := strings.Cut(param, "|"); several {
		return s.accepts(first, word) || s.accepts(rest, word)
	}
	switch param {
	case "SITE":
		return word == "a" || (word == "b" && s.layout != oneCluster)
	case "LINKED":
		return s.accepts("SITE", word) && s.layout != oneCluster
	case "NODE":
		return len(word) == 2 && s.accepts("SITE", word[:1]) && word[1] >= '1' && int(word[1]-'0') <= s.nodes
	case "MACHINES":
		return s.accepts("SITE|NODE", word) || (word == "w" && s.layout == sitesWithWitness)
	case "QUEUE":
		return resourceName.MatchString(word) && kindOf(word).isQueue()
	case "TOPIC":
		return resourceName.MatchString(word) && kindOf(word).isTopic()
	case "KEY":
		return resourceName.MatchString(word) && kindOf(word) == accessKey
	case "PROTOCOL":
		return s.accepts("aws|http|tcp", word)
	case "APPLICATION":
		return application(word) != nil
	case "SERVICE":
		return linkServices[word] != 0
	case "DURATION":
		return arguments{word}.duration(0) > 0
	case "COUNT", "BYTES", "KBIT/S":
		return arguments{word}.number(0) > 0
	}
	return word == param
}
