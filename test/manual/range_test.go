//go:build integration

package manual

import (
	"fmt"
	"maps"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	section  = regexp.MustCompile(`(?ms)^## (\w+)\n(.*?)(?:^## |\z)`)
	number   = regexp.MustCompile("`(\\w+)` [|(] ?(\\d+) to (\\d+)(?: \\||[,)])") // in a table, or in parentheses
	refusals = regexp.MustCompile(`"\((10350|10692)\)`)                           // errors for a number that is out of range
)

// TestRanges checks that the server accepts both ends of each documented range, and rejects the numbers just outside it. The
// requests name objects that do not exist, so an accepted request does not affect the requests of other actions.
func TestRanges(t *testing.T) {
	t.Parallel()
	s := startService(t)
	tried := 0
	for _, page := range actionPages {
		text := read(t, page)
		for at := 0; ; {
			m := section.FindStringSubmatchIndex(text[at:])
			if m == nil {
				break
			}
			name, body := text[at+m[2]:at+m[3]], text[at+m[4]:at+m[5]]
			at += m[5]
			for _, p := range number.FindAllStringSubmatch(body, -1) {
				s.tryRange(example(t, name, body), p[1], p[2], p[3])
				tried++
			}
		}
	}
	require.Greater(t, tried, 30)
}

// example returns the action's example request, changed to name objects that do not exist. Each action gets its own names. Otherwise a
// receive would find the queue that the example of CreateQueue has made, and wait in a long poll.
func example(t *testing.T, action, section string) map[string]string {
	for _, b := range blocks(section) {
		if !strings.HasPrefix(b.text, "Action="+action+"\n") {
			continue
		}
		params := map[string]string{}
		for _, p := range b.params() {
			params[p.name] = p.value
			if strings.HasSuffix(p.name, "Name") || p.name == "agent" {
				params[p.name] = "for-" + action
			}
		}
		return params
	}
	require.Fail(t, "no example", action)
	return nil
}

func (s *service) tryRange(request map[string]string, name, first, last string) {
	beside := func(text string, by int64) string {
		n, ok := new(big.Int).SetString(text, 10)
		require.True(s.t, ok)
		return n.Add(n, big.NewInt(by)).String()
	}
	for value, taken := range map[string]bool{first: true, last: true, beside(first, -1): false, beside(last, 1): false} {
		request[name] = value
		var params []param
		for _, p := range slices.Sorted(maps.Keys(request)) {
			params = append(params, param{p, request[p]})
		}
		answer := s.call(params)
		require.Equal(s.t, taken, !refusals.MatchString(answer) && !strings.Contains(answer, "(10360)"), "%s", fmt.Sprint(request, answer))
	}
}
