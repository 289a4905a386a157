//go:build integration

package console_test

import (
	"cmp"
	"crypto/rand"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// restrictedGrants are the grants of the users with whom the tests walk the console. The weakest come first,
// because the others change more.
var restrictedGrants = []string{
	`"policy":"viewer"`,
	`"policy":"sender"`,
	`"policy":"producer"`,
	`"policy":"consumer"`,
	`"policy":"subscriber"`,
	`"policy":"manager","queue":"q"`,
	`"policy":"manager","queue":"dead"`,
	`"policy":"manager","topic":"t"`,
	`"policy":"manager"`,
	`"policy":"account-admin"`,
}

// userWith signs in a new user of the first account. grant is the content of the grant's JSON object.
func (s *testConsole) userWith(grant string) *testConsole {
	who := `,"user":"u` + rand.Text() + `"`
	s.asOperator(adminapi.ChangeUser.Path, `{"do":"create"`+who+`}`)
	s.asOperator(adminapi.ChangeUser.Path, `{"do":"grant","grant":{`+grant+`}`+who+`}`)
	return s.signedInAs(s.newKey(who))
}

func (s *furnished) pathOf(which consoleForm) string {
	return cmp.Or(s.messages[which.page], which.page)
}

// offered returns f as the user's own page has it, with the input of f. It returns nil if that page has no such
// enabled button.
func (s *testConsole) offered(at, page string, f *htmlForm) *htmlForm {
	for _, own := range s.formsIn(at, page) {
		if own.action != f.action || own.button() != f.button() || !sameSubject(own, f) {
			continue
		}
		for name, values := range f.typed() {
			if was, shown := f.values()["was."+name]; !shown || was[0] != values[0] { // not the unchanged settings
				own = own.fill(name, values[0])
			}
		}
		return own
	}
	return nil
}

// sameSubject tells apart the forms of the rows of a table.
func sameSubject(a, b *htmlForm) bool {
	return !slices.ContainsFunc(a.controls, func(c control) bool {
		names := []string{"id", "user", "subscription", "number", "name"}
		return c.kind == "hidden" && slices.Contains(names, c.name) && c.value != b.values().Get(c.name)
	})
}

var (
	disabledReason = regexp.MustCompile(`<p class="why".*`)
	lacksAccess    = regexp.MustCompile(`(?i)permission|not allowed|denied|only an? operator|operator key`)
)

// complete submits a form and its confirmation, if it has one that can be confirmed. It returns the last page, and the
// text with which that page refuses the action.
func (s *testConsole) complete(f *htmlForm) (status int, page, refusal string) {
	status, page = s.press(f)
	if status == http.StatusOK && strings.Contains(page, `name="confirm"`) {
		if why := disabledReason.FindString(page); why != "" {
			return status, page, why
		}
		status, page = s.press(s.confirmationIn(f, page))
	}
	return status, page, errorMessagePattern.FindString(page)
}

// requireWayOn checks that a page's content has a form, or a link to a page that this user can open.
func (s *testConsole) requireWayOn(at, page string) {
	s.t.Helper()
	if len(s.formsIn(at, page)) > 0 {
		return
	}
	here, err := url.Parse("/console/" + at)
	require.NoError(s.t, err)
	_, content, _ := strings.Cut(page, "<main")
	content, _, _ = strings.Cut(content, "</main>")
	for _, m := range consoleAddresses(content) {
		there, err := here.Parse(html.UnescapeString(m[2]))
		require.NoError(s.t, err)
		status, _ := s.get(strings.TrimPrefix(there.String(), "/console/"))
		if m[1] == "href" && status == http.StatusOK {
			return
		}
	}
	s.t.Errorf("%s is a dead end: %s", at, content)
}

// TestNoFormIsADeadEnd lets each user press each button that the user's page offers. No user may be refused for a
// permission, except on a name that the test has typed. It stops at the confirmation, whose checks are those of the
// action, so that the objects remain.
func TestNoFormIsADeadEnd(t *testing.T) {
	t.Parallel()
	s := openFurnished(t)
	all := slices.DeleteFunc(s.allForms(), func(which consoleForm) bool { return !which.post })
	var forms []*htmlForm
	for _, which := range all { // before any form changes a page
		forms = append(forms, s.load(which))
	}
	for _, grant := range restrictedGrants {
		user := s.userWith(grant)
		for i, which := range all {
			user.check(grant+" "+which.name, func(user *testConsole) {
				user.checkWayOn(grant, s.pathOf(which), forms[i])
			})
		}
	}
}

func (s *testConsole) checkWayOn(grant, at string, f *htmlForm) {
	status, page := s.get(at)
	if status != http.StatusOK {
		s.requireWayOn(at, page)
		return
	}
	own := s.offered(at, page, f)
	if own == nil || own.values().Has("confirm") {
		return
	}
	status, page = s.press(own)
	refusal := errorMessagePattern.FindString(page)
	if strings.Contains(page, `name="confirm"`) {
		refusal += disabledReason.FindString(page)
	}
	require.NotContains(s.t, []int{http.StatusUnauthorized, http.StatusForbidden}, status, refusal)
	otherTarget := strings.Contains(refusal, "queue spare") && !own.values().Has("queue")
	kind := map[string]string{"new-queue": "queue", "topics": "topic"}[at]
	otherName := kind != "" && strings.Contains(grant, `"manager","`+kind+`"`) // the user may create one name
	// Only the review of a redrive knows the sources of the selected messages.
	otherSource := own.button().value == "redrive" && strings.Contains(refusal, "source")
	if !otherTarget && !otherName && !otherSource {
		require.NotRegexp(s.t, lacksAccess, refusal)
	}
	if status != http.StatusOK {
		s.requireWayOn(own.action, page)
	}
}

// TestEveryFormAdmitsThatItWasRefused submits each form for a user who may do nothing.
func TestEveryFormAdmitsThatItWasRefused(t *testing.T) {
	t.Parallel()
	s := openFurnished(t)
	user := s.userWith(`"policy":"viewer","queue":"other"`)
	for _, which := range s.allForms() {
		if !which.post {
			continue
		}
		f := s.load(which)
		if f.values().Has("confirm") { // a review is valid only for the user who has seen it
			continue
		}
		f.controls = slices.DeleteFunc(f.controls, func(c control) bool { return strings.HasPrefix(c.name, "form-") })
		user.check(which.name, func(user *testConsole) {
			status, page, refusal := user.complete(f)
			require.NotContains(user.t, page, `class="done"`)
			if status != http.StatusUnauthorized {
				require.Regexp(user.t, lacksAccess, refusal, "status %d", status)
			}
			user.requireWayOn(f.action, page)
		})
	}
}

var (
	emptyStatement = regexp.MustCompile(`<p class="(?:nothing|health card)">([^<]*)`)
	aboutTheUser   = regexp.MustCompile(`(?i)\byou\b|permission`)
)

// TestNoPageCallsHiddenThingsAbsent compares the page of each form with that of a user who sees everything. A
// restricted user's page may say that something is absent only if it speaks of what this user may see.
func TestNoPageCallsHiddenThingsAbsent(t *testing.T) {
	t.Parallel()
	s := openFurnished(t)
	paths := []string{"", "jobs"}
	for _, which := range s.allForms() {
		paths = append(paths, s.pathOf(which))
	}
	users := map[string]*testConsole{}
	for _, grant := range append(slices.Clone(restrictedGrants), `"policy":"viewer","queue":"other"`) {
		users[grant] = s.userWith(grant)
	}
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		s.check(path, func(s *testConsole) {
			whole := s.page(path)
			for grant, user := range users {
				_, page := user.get(path)
				for _, m := range emptyStatement.FindAllStringSubmatch(page, -1) {
					isTrue := strings.Contains(whole, m[1]) || aboutTheUser.MatchString(m[1])
					assert.True(s.t, isTrue, "%s reads: %s", grant, m[1])
				}
			}
		})
	}
}
