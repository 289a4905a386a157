package console

import (
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// This file edits rendered pages, so that no template can forget a field. The patterns rely on what html/template
// guarantees for our templates: values are in double quotes, and '<', '>' and '"' in them are escaped.
var (
	formElement    = regexp.MustCompile(`(?s)<form method="post".*?</form>`)
	controlElement = regexp.MustCompile(
		`(?s)<input[^>]*>|<button[^>]*>|<textarea[^>]*>.*?</textarea>|<select[^>]*>.*?</select>`)
	optionElement = regexp.MustCompile(`(<option[^>]*>)([^<]*)`)
	tagAttribute  = regexp.MustCompile(` ([a-z-]+)(?:="([^"]*)")?`)
)

// element is the HTML of a field, a button or an option.
type element string

func (e element) startTag() string { return string(e[:strings.IndexByte(string(e), '>')]) }

// attribute returns the value of an attribute of the start tag.
func (e element) attribute(name string) (value string, has bool) {
	for _, m := range tagAttribute.FindAllStringSubmatch(e.startTag(), -1) {
		if m[1] == name {
			return html.UnescapeString(m[2]), true
		}
	}
	return "", false
}

func (e element) get(name string) string {
	value, _ := e.attribute(name)
	return value
}

// kind returns the type of an input, or the name of another element.
func (e element) kind() string {
	name, _, _ := strings.Cut(e.startTag()[1:], " ")
	if name == "input" {
		return e.get("type")
	}
	return name
}

// with returns the element with an attribute removed, and with text added to its start tag.
func (e element) with(removed, text string) element {
	tag := e.startTag()
	kept := tagAttribute.ReplaceAllStringFunc(tag, func(a string) string {
		if a == " "+removed || strings.HasPrefix(a, " "+removed+"=") {
			return ""
		}
		return a
	})
	return element(kept+text) + e[len(tag):]
}

// withFlag sets or removes an attribute such as checked.
func (e element) withFlag(name string, on bool) element {
	switch _, has := e.attribute(name); {
	case has == on:
		return e
	case on:
		return e.with(name, " "+name)
	}
	return e.with(name, "")
}

// isSourceOf reports whether submitting the form can give this input. That tells the forms of a page apart.
func isSourceOf(form string, input url.Values) bool {
	hasButton := false
	for _, text := range controlElement.FindAllString(form, -1) {
		e := element(text)
		name := e.get("name")
		_, disabled := e.attribute("disabled")
		hasValue := slices.Contains(input[name], e.get("value"))
		switch e.kind() {
		case "button":
			hasButton = hasButton || name == "" || hasValue
		case "checkbox", "radio", "file":
		case "hidden":
			if input.Has(name) && !hasValue && !strings.HasPrefix(name, "was.") {
				return false
			}
		default:
			if !disabled && !input.Has(name) {
				return false
			}
		}
	}
	return hasButton
}

// refill puts v.typed into the form that it came from, and opens the collapsed sections that hide it.
func (v *pageRequest) refill(page string) string {
	var filled string
	done := 0
	for _, at := range formElement.FindAllStringIndex(page, -1) {
		form := page[at[0]:at[1]]
		if !isSourceOf(form, v.typed) {
			continue
		}
		for _, in := range controlElement.FindAllStringIndex(form, -1) {
			e := element(form[in[0]:in[1]])
			if now := v.refilled(e); now != e {
				filled = openSection(filled+page[done:at[0]+in[0]]) + string(now)
				done = at[0] + in[1]
			}
		}
	}
	return filled + page[done:]
}

// openSection opens the details element in which the beginning of a page ends.
func openSection(page string) string {
	at := strings.LastIndex(page, "<details")
	if at < 0 || strings.Contains(page[at:], "</details>") {
		return page
	}
	return page[:at] + string(element(page[at:]).withFlag("open", true))
}

func (v *pageRequest) refilled(e element) element {
	name := e.get("name")
	typed := v.typed.Get(name)
	switch kind := e.kind(); {
	case kind == "checkbox" || kind == "radio":
		return e.withFlag("checked", slices.Contains(v.typed[name], e.get("value")))
	case !v.typed.Has(name), kind == "button", kind == "file", kind == "hidden" && !strings.HasPrefix(name, "was."):
		return e
	case kind == "password":
		return e + v.keptSecret(name, typed)
	case kind == "select":
		return element(optionElement.ReplaceAllStringFunc(string(e), func(text string) string {
			value, has := element(text).attribute("value")
			if !has {
				value = html.UnescapeString(optionElement.FindStringSubmatch(text)[2])
			}
			return string(element(text).withFlag("selected", value == typed))
		}))
	case kind == "textarea":
		content := strings.TrimSuffix(string(e[len(e.startTag())+1:]), "</textarea>")
		if strings.ReplaceAll(typed, "\r\n", "\n") == html.UnescapeString(strings.TrimPrefix(content, "\n")) {
			return e
		}
		return element(e.startTag() + ">\n" + html.EscapeString(typed) + "</textarea>") // browsers drop this line break
	case typed == e.get("value"):
		return e
	}
	return e.with("value", ` value="`+html.EscapeString(typed)+`"`)
}

// keptSecret returns what follows a password field, which stays empty. A secret that was typed into it is sealed.
func (v *pageRequest) keptSecret(name, secret string) element {
	if secret == "" {
		return ""
	}
	field := secretPrefix + name
	discard := `<a href="` + html.EscapeString(string(v.With())) + `">` + v.t("form.discardInput") + "</a>"
	note := "<small><b>" + html.EscapeString(v.t("form.secretKept")) + "</b> " + discard + "</small>"
	return element(hiddenField(field, v.sealer(field).sealText(secret)) + note)
}
