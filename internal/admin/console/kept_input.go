package console

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/gob"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/admin/console/formstore"
	"github.com/opencmq/cmq/internal/base/clock"
)

// A form keeps what was typed. pageRequest.typed has the input as the user entered it, whatever the handlers make of
// it, and a confirmation carries it along. If the page of the form answers the request, refill puts the input back.
// If the way back leads over other pages, as after Cancel or a sign-in, the input is stored as a draft, and the URL of
// the form's page gets a token that finds and decrypts it.

// draftLifetime leaves time for a sign-in, or for an outage to end.
const draftLifetime = time.Hour

// draft is the input of a form that has not acted.
type draft struct {
	Stamp   stamp
	Input   url.Values
	Sealed  url.Values // the fields that need a session to be opened
	HadFile bool
	At      time.Time
}

// takeOwnFields removes the fields of submission.go from the request, and sets v.stamp and v.typed.
func (v *pageRequest) takeOwnFields() {
	v.submissionKey = v.hashSubmission()
	v.ownFields = url.Values{}
	for name, values := range v.r.PostForm {
		if strings.HasPrefix(name, "form-") {
			v.ownFields[name] = values
			delete(v.r.PostForm, name)
			delete(v.r.Form, name)
		}
	}
	v.stamp, v.stampIsGenuine = v.parseStamp(v.ownFields.Get(stampField))
	v.typed, v.lostSecrets = v.openInput(v.r.PostForm, v.ownFields)
}

// openInput adds the sealed secrets to the input of a form. It returns what the user has typed, which for a
// confirmation is the input of the form before it. lost reports that a part was sealed for other access keys.
func (v *pageRequest) openInput(input, own url.Values) (typed url.Values, lost bool) {
	for field := range own {
		if name, isSecret := strings.CutPrefix(field, secretPrefix); isSecret && input.Get(name) == "" {
			secret, ok := v.sealer(field).openText(own.Get(field))
			input.Set(name, secret)
			lost = lost || !ok
		}
	}
	if own.Has(typedField) {
		text, ok := v.sealer(typedField).openText(own.Get(typedField))
		if typed, err := url.ParseQuery(text); ok && err == nil {
			return typed, lost
		}
		lost = true
	}
	return maps.Clone(input), lost
}

func draftKeys(token string) (formstore.Key, sealer) {
	secret := sha256.Sum256([]byte("draft secret " + token))
	return sha256.Sum256([]byte("draft " + token)), sealer{secret[:]}
}

// saveDraft stores the request's input, and returns the URL of the form's page with that input. It returns "" if the
// request is not from a form of the console.
func (v *pageRequest) saveDraft() string {
	if v.r.Method != http.MethodPost || v.parseForm() != nil || !v.stampIsGenuine {
		return ""
	}
	d := draft{Stamp: v.stamp, Input: v.typed, At: v.config.Clock.Now()}
	if v.lostSecrets {
		d.Sealed = v.ownFields
	}
	d.HadFile = (v.r.MultipartForm != nil && len(v.r.MultipartForm.File) > 0) || v.r.PostForm.Has("keptFile")
	var encoded bytes.Buffer
	_ = gob.NewEncoder(&encoded).Encode(d) // encoding this type in memory cannot fail
	token := rand.Text()
	key, secret := draftKeys(token)
	v.config.Forms.Put(v.r.Context(), key, secret.seal(encoded.Bytes()))
	return withParameter(v.stamp.Page, "draft", token)
}

// loadDraft makes the page show the input of a draft.
func (v *pageRequest) loadDraft(token string) {
	key, secret := draftKeys(token)
	encoded, _ := secret.open(v.config.Forms.Get(v.r.Context(), key))
	var d draft
	err := gob.NewDecoder(bytes.NewReader(encoded)).Decode(&d)
	if err != nil || clock.Since(v.config.Clock, d.At) > draftLifetime || !v.isAuthorOf(d.Stamp) {
		v.Warnings = append(v.Warnings, v.t("form.draftLost"))
		return
	}
	if d.Input == nil {
		d.Input = url.Values{}
	}
	v.typed, v.lostSecrets = v.openInput(d.Input, d.Sealed)
	if v.lostSecrets {
		v.Warnings = append(v.Warnings, v.t("form.secretsLost"))
	}
	if d.HadFile {
		v.Warnings = append(v.Warnings, v.t("form.fileLost"))
	}
}

// isAuthorOf reports whether the signed-in user has opened the form. Operators count as one user.
func (v *pageRequest) isAuthorOf(s stamp) bool {
	if s.Account != "" && v.Account != "" {
		return s.Account == v.Account && s.User == v.User
	}
	return s.Operator != "" && v.operator != nil
}

// returnToForm redirects to the page of the form, with its input.
func (v *pageRequest) returnToForm() { v.redirect(cmp.Or(v.saveDraft(), v.stamp.Page)) }
