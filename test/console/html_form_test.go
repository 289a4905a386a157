//go:build integration

package console_test

import (
	"bytes"
	"cmp"
	"html"
	"maps"
	"mime/multipart"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// htmlForm is a form with one of its buttons, as a browser without JavaScript submits it.
type htmlForm struct {
	action    string // relative to the console's root
	post      bool
	multipart bool
	controls  []control // the enabled fields, and then the button
}

// control is a field or a button of a form.
type control struct {
	kind        string // the type of an input, or "textarea", "select" or "button"
	name, value string
	label       string // of a button
	placeholder string // an example of input; empty if the placeholder is the field's label
	checked     bool   // of a checkbox or radio button
}

var (
	formElement    = regexp.MustCompile(`(?s)<form([^>]*)>(.*?)</form>`)
	controlElement = regexp.MustCompile(
		`(?s)<(input)([^>]*)>()|<(textarea|select|button)([^>]*)>(.*?)</(?:textarea|select|button)>`)
	optionElement = regexp.MustCompile(`<option([^>]*)>([^<]*)`)
)

func attributesIn(text string) map[string]string {
	all := map[string]string{}
	for _, a := range attribute.FindAllStringSubmatch(text, -1) {
		all[a[1]] = html.UnescapeString(a[2])
	}
	return all
}

func has(attributes map[string]string, name string) bool {
	_, found := attributes[name]
	return found
}

// formsIn returns an htmlForm for each enabled submit button in the main part of the page, whose path is at.
func (s *testConsole) formsIn(at, page string) (forms []*htmlForm) {
	s.t.Helper()
	here, err := url.Parse("/console/" + at)
	require.NoError(s.t, err)
	_, content, _ := strings.Cut(page, "<main")
	for _, element := range formElement.FindAllStringSubmatch(content, -1) {
		form := attributesIn(element[1])
		var fields, buttons []control
		var actions []string
		for _, m := range controlElement.FindAllStringSubmatch(element[2], -1) {
			a := attributesIn(m[2] + m[5])
			c := newControl(m[1]+m[4], a, m[6])
			switch {
			case has(a, "disabled") || a["type"] == "button":
			case c.kind == "button":
				buttons = append(buttons, c)
				actions = append(actions, cmp.Or(a["formaction"], form["action"]))
			case c.name != "":
				fields = append(fields, c)
			}
		}
		for i, button := range buttons {
			to, err := here.Parse(actions[i])
			require.NoError(s.t, err)
			forms = append(forms, &htmlForm{
				action: strings.TrimPrefix(to.String(), "/console/"), post: form["method"] == "post",
				multipart: has(form, "enctype"), controls: append(slices.Clone(fields), button),
			})
		}
	}
	return forms
}

func newControl(element string, a map[string]string, content string) control {
	c := control{kind: element, name: a["name"], value: a["value"], placeholder: a["placeholder"]}
	if c.placeholder == a["aria-label"] {
		c.placeholder = ""
	}
	switch element {
	case "input":
		c.kind = cmp.Or(a["type"], "text")
		c.checked = has(a, "checked")
	case "textarea":
		c.value = html.UnescapeString(strings.TrimPrefix(content, "\n"))
	case "button":
		c.label = html.UnescapeString(content)
	case "select":
		for i, m := range optionElement.FindAllStringSubmatch(content, -1) {
			option := attributesIn(m[1])
			if i > 0 && !has(option, "selected") {
				continue
			}
			c.value = html.UnescapeString(m[2])
			if has(option, "value") {
				c.value = option["value"]
			}
		}
	}
	return c
}

// formWith returns the first form of a page whose button has the label.
func (s *testConsole) formWith(label, at, page string) *htmlForm {
	s.t.Helper()
	forms := s.formsIn(at, page)
	i := slices.IndexFunc(forms, func(f *htmlForm) bool { return f.button().label == label })
	require.GreaterOrEqual(s.t, i, 0, "%s has no button %q: %s", at, label, page)
	return forms[i]
}

func (f *htmlForm) button() control { return f.controls[len(f.controls)-1] }

func (c *control) isChoice() bool { return c.kind == "checkbox" || c.kind == "radio" }

// fill returns a copy of the form with pairs of names and values entered. It skips names that the user cannot edit.
// It checks the checkbox or radio button with the value, or with the value "*" the first one.
func (f *htmlForm) fill(pairs ...string) *htmlForm {
	filled := *f
	filled.controls = slices.Clone(f.controls)
	for pair := range slices.Chunk(pairs, 2) {
		value := pair[1]
		for i := range filled.controls {
			switch c := &filled.controls[i]; {
			case c.name != pair[0] || c.kind == "hidden" || c.kind == "button":
			case c.isChoice():
				if value == "*" {
					value = c.value
				}
				c.checked = c.value == value
			default:
				c.value = value
			}
		}
	}
	return &filled
}

// values returns what a browser sends for the form, except files.
func (f *htmlForm) values() url.Values {
	values := url.Values{}
	for _, c := range f.controls {
		if c.name != "" && c.kind != "file" && (c.checked || !c.isChoice()) {
			values.Add(c.name, c.value)
		}
	}
	return values
}

// request returns the request with which a browser submits the form. A file field sends its value as the content.
func (s *testConsole) request(f *htmlForm) *http.Request {
	s.t.Helper()
	values := f.values()
	method, path := http.MethodPost, f.action
	body, kind := bytes.NewBufferString(values.Encode()), "application/x-www-form-urlencoded"
	switch {
	case !f.post:
		path, _, _ = strings.Cut(path, "?")
		method, path = http.MethodGet, path+"?"+values.Encode()
		body.Reset()
	case f.multipart:
		body.Reset()
		w := multipart.NewWriter(body)
		for _, name := range slices.Sorted(maps.Keys(values)) {
			for _, value := range values[name] {
				require.NoError(s.t, w.WriteField(name, value))
			}
		}
		for _, c := range f.controls {
			if c.kind == "file" && c.value != "" {
				part, err := w.CreateFormFile(c.name, "upload.txt")
				require.NoError(s.t, err)
				_, _ = part.Write([]byte(c.value)) // writing to memory cannot fail
			}
		}
		require.NoError(s.t, w.Close())
		kind = w.FormDataContentType()
	}
	r, err := http.NewRequest(method, s.address+"/console/"+path, body)
	require.NoError(s.t, err)
	r.Header.Set("Content-Type", kind)
	r.Header.Set("Origin", "http://"+r.Host)
	return r
}

// press submits a form.
func (s *testConsole) press(f *htmlForm) (status int, page string) {
	s.t.Helper()
	return s.do(s.request(f))
}

// pressAccepted submits a form that must be accepted.
func (s *testConsole) pressAccepted(f *htmlForm) string {
	s.t.Helper()
	status, page := s.press(f)
	require.Equal(s.t, 200, status, "%s %.300q: %s", f.action, f.values(), errorMessagePattern.FindString(page))
	return page
}

var textToType = regexp.MustCompile(`Type “([^”]+)”[^<]*<input name="confirm"`)

// confirmationIn returns the form that confirms, ready to be submitted, if page is the confirmation of f. Otherwise it
// returns nil.
func (s *testConsole) confirmationIn(f *htmlForm, page string) *htmlForm {
	s.t.Helper()
	if !strings.Contains(page, `name="confirm"`) {
		return nil
	}
	forms := s.formsIn(f.action, page)
	forms = slices.DeleteFunc(forms, func(f *htmlForm) bool { return f.button().name == "form-cancel" })
	require.NotEmpty(s.t, forms, page)
	if m := textToType.FindStringSubmatch(page); m != nil {
		return forms[0].fill("confirm", html.UnescapeString(m[1]))
	}
	return forms[0]
}
