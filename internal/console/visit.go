package console

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// visit is one request of a browser, and what its page has around its content.
type visit struct {
	*Console
	w http.ResponseWriter
	r *http.Request

	request  uint64         // its id
	words    *words         // of the language
	by       *access.Caller // nil: nobody signed in with a key for messages
	operator *cmq.AccessKey // nil: nobody signed in with an operator's key

	frame
}

// frame is what templates know of a visit.
type frame struct {
	Up      string // leads from this page to the root of the console: "./" or "../…"
	Edition string
	Lang    string
	Theme   string // light or dark; empty: as the system has it
	Cluster string
	Version string
	Here    string // this page, below the root

	Account, Key string // that signed in; empty: none
	Root         bool   // the key is of the account's root user
	Operator     string // id of the operator's key; empty: none

	Menu     string   // entry that is marked
	Title    string   // of the page
	Commands []string // of the CLI, that do the same
	Done     string   // what was done just now
	Data     any
}

func (c *Console) visit(w http.ResponseWriter, r *http.Request) *visit {
	v := &visit{Console: c, w: w, r: r, request: access.RequestID()}
	here := strings.TrimPrefix(r.URL.Path, "/")
	v.frame = frame{Up: "./" + strings.Repeat("../", strings.Count(here, "/")), Edition: c.edition, Cluster: c.config.Cluster, Version: c.config.Version, Here: here}
	if r.URL.RawQuery != "" && r.Method == http.MethodGet {
		v.Here += "?" + r.URL.RawQuery
	}
	look := strings.Split(v.readCookie(forLook)+"..", ".")
	v.words = wordsFor(look[0], r.Header.Get("Accept-Language"))
	v.Lang = v.words.Code
	if look[1] == "light" || look[1] == "dark" {
		v.Theme = look[1]
	}
	v.recognize()
	return v
}

// t is a text in the visitor's language.
func (v *visit) t(key string, values ...any) string { return v.words.text(key, values...) }

// look changes language and theme.
func (v *visit) look() {
	lang, theme := v.Lang, v.Theme
	if wanted := v.r.FormValue("lang"); wanted != "" {
		lang = wordsFor(wanted, "").Code
	}
	if v.r.PostForm.Has("theme") {
		theme = v.r.FormValue("theme")
	}
	v.setCookie(forLook, lang+"."+theme, 365*24*time.Hour)
	v.leave(v.r.FormValue("next"))
}

// leave sends the browser to a page below the root of the console, wherever a proxy has that.
func (v *visit) leave(next string) {
	to, err := url.Parse(next)
	if err != nil || to.IsAbs() || to.Host != "" || strings.HasPrefix(next, "/") || strings.ContainsAny(next, "\\\r\n") || strings.Contains(to.Path, "..") {
		next = ""
	}
	v.w.Header().Set("Location", v.Up+next) // http.Redirect would make it absolute
	v.w.WriteHeader(http.StatusSeeOther)
}

// account is for pages about what an account has: it asks for a key that has rights over messages, and counts the visit among the requests of its account.
func account(do func(*visit)) func(*visit) {
	return func(v *visit) {
		switch {
		case v.starting():
			v.fail(http.StatusServiceUnavailable, "error.starting", nil)
		case v.by == nil && v.operator != nil:
			v.askToSignIn(v.t("signin.needsMessages", v.Operator))
		case v.by == nil:
			v.askToSignIn("")
		default:
			if e := v.config.Quotas.Take(v.Account, int(max(0, v.r.ContentLength))+len(v.r.URL.RawQuery)); e != nil {
				v.refuse(access.OverQuota(e))
				return
			}
			do(v)
		}
	}
}

// callTime is how long a question to the cluster may take: the page has to come before people lose patience.
const callTime = 8 * time.Second

func (v *visit) ctx() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(v.r.Context()), callTime)
}

// may asks whether the visitor may do something, and gives the reason if he may not. Nothing is noted: he has not tried it.
func (v *visit) may(do access.Action, name string) (why string) {
	asks := *v.by
	asks.Notes = nil
	if _, denied := v.config.Backend.Authorize(&asks, do, name, ""); denied != nil {
		return denied.Error()
	}
	return ""
}

// target asks for the right to do something to a queue or topic, or to a subscription.
func (v *visit) target(do access.Action, name, subscription string) (access.Target, error) {
	if name != "" && !cmq.ValidName(name) || subscription != "" && !cmq.ValidName(subscription) {
		return access.Target{}, cmq.ErrQueueNotExist
	}
	t, denied := v.config.Backend.Authorize(v.by, do, name, subscription)
	if denied != nil {
		return t, denied
	}
	return t, nil
}

// trouble is what a page says that cannot be shown.
type trouble struct {
	What    string
	Details string // as the API says it; empty: there are none
	Do      string // empty: nothing
	Request string
}

// refuse answers with what a question to the cluster has brought instead of an answer.
func (v *visit) refuse(err error) {
	status, key := http.StatusBadGateway, "error.failed"
	var denied *access.Denied
	refusal, internal := access.Refusal(access.GetQueueAttributes, err)
	switch {
	case errors.As(err, &denied):
		status, key = http.StatusForbidden, "error.denied"
	case refusal.Is(cmq.ErrQueueNotExist):
		status, key = http.StatusNotFound, "error.noQueue"
	case refusal.Is(cmq.ErrTopicNotExist):
		status, key = http.StatusNotFound, "error.noTopic"
	case refusal.Is(cmq.ErrThrottled):
		status, key = http.StatusServiceUnavailable, "error.busy"
	case internal:
		v.config.Logger.Warn("a page of the console failed", "path", v.r.URL.Path, "request_id", v.request, "error", err)
	default:
		status = http.StatusConflict
	}
	v.fail(status, key, err)
}

// fail shows what went wrong: the text of the key, and that of key.do about what to do, if there is one.
func (v *visit) fail(status int, key string, err error) {
	t := &trouble{What: v.t(key), Request: strconv.FormatUint(v.request, 10)}
	if v.words.has(key + ".do") {
		t.Do = v.t(key + ".do")
	}
	if err != nil {
		t.Details = saying(err)
	}
	v.show(status, "trouble", t.What, t)
}

// saying is an error as people read it, without the numbers of the API.
func saying(err error) string {
	var denied *access.Denied
	var refusal *cmq.Error
	switch {
	case errors.As(err, &denied):
		return denied.Error()
	case errors.As(err, &refusal):
		return refusal.Text
	}
	return err.Error()
}

// show answers with a page.
func (v *visit) show(status int, page, title string, data any) {
	v.Title, v.Data = title, data
	if done := v.r.URL.Query().Get("done"); done != "" && v.words.has("done."+done) {
		v.Done = v.t("done." + done)
	}
	var body bytes.Buffer
	if err := v.pages().of(v.Lang, page).Execute(&body, &v.frame); err != nil {
		v.config.Logger.Error("BUG: a page of the console cannot be made", "page", page, "error", err)
		http.Error(v.w, v.t("error.failed"), http.StatusInternalServerError)
		return
	}
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(status)
	_, _ = v.w.Write(body.Bytes()) // the reader may have gone
}
