package console

import (
	"bytes"
	"context"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend"
)

// pageRequest is one request of a browser, together with the data for the page that answers it.
type pageRequest struct {
	*Console
	w http.ResponseWriter
	r *http.Request

	requestID uint64
	catalog   *catalog         // the texts in the user's language
	caller    *frontend.Caller // nil unless the user is signed in with an account's key
	operator  *api.AccessKey   // nil unless the user is signed in with an operator's key

	wasIdle     bool // the browser has sent a session that Config.IdleTimeout has ended
	wasStarting bool // see starting

	accountKey *api.AccessKey // the key of caller

	firing alarmList // cache for Firing

	reviewedAt time.Time // cache for reviewTime

	submission
	pageFrame
}

// pageFrame is the part of a pageRequest that templates read.
type pageFrame struct {
	Up      string // relative path from this page to the console's root: "./" or "../…"
	Edition string
	Lang    string
	Theme   string // light or dark; empty follows the system setting
	Cluster string
	Version string
	Here    string // the path and query of this page, relative to the console's root

	Account, Key string // of the signed-in account key; empty if there is none
	User         string // the number of that key's user
	Manages      bool   // the user is an operator, or an administrator of Account
	Root         bool   // the key belongs to the account's root user
	Operator     string // ID of the signed-in operator's key; empty if there is none

	Menu       string     // the highlighted menu entry
	Title      string     // of the page
	Commands   []string   // equivalent CLI commands
	Done       string     // success message for the action just completed
	Bad        string     // why the requested action failed
	Warnings   []string   // about the action just completed; see warn
	Curl       string     // an equivalent API request
	Live       bool       // the request is a GET, so the page can be reloaded
	Form       url.Values // the request's parameters, so that a rejected form keeps the user's input
	Favourites []string   // names of queues
	Head       any        // the queue, topic or account that the page is about
	Data       any
}

func (c *Console) newPageRequest(w http.ResponseWriter, r *http.Request) *pageRequest {
	v := &pageRequest{Console: c, w: w, r: r, requestID: frontend.RequestID()}
	here := strings.TrimPrefix(r.URL.Path, "/")
	v.pageFrame = pageFrame{Up: "./" + strings.Repeat("../", strings.Count(here, "/")), Edition: c.staticVersion, Cluster: c.config.Cluster, Version: c.config.Version, Here: here}
	if r.URL.RawQuery != "" {
		v.Here += "?" + r.URL.RawQuery
	}
	setAppearance := strings.Split(v.readCookie(appearanceCookie)+"..", ".")
	v.catalog = catalogFor(setAppearance[0], r.Header.Get("Accept-Language"))
	v.Lang = v.catalog.Code
	if setAppearance[1] == "light" || setAppearance[1] == "dark" {
		v.Theme = setAppearance[1]
	}
	v.Live, v.Favourites = r.Method == http.MethodGet, v.favourites()
	v.authenticateSessions()
	return v
}

// t returns a text in the user's language.
func (v *pageRequest) t(key string, values ...any) string { return v.catalog.text(key, values...) }

// setAppearance changes the language and the theme.
func (v *pageRequest) setAppearance() {
	lang, theme := v.Lang, v.Theme
	if wanted := v.r.FormValue("lang"); wanted != "" {
		lang = catalogFor(wanted, "").Code
	}
	if v.r.PostForm.Has("theme") {
		theme = v.r.FormValue("theme")
	}
	v.setCookie(appearanceCookie, lang+"."+theme, 365*24*time.Hour)
	v.redirect(v.r.FormValue("next"))
}

// redirect sends the browser to a path relative to the console's root, which also works behind a proxy. A path that could lead
// outside the console is replaced by the root.
func (v *pageRequest) redirect(next string) {
	v.respond(&response{Status: http.StatusSeeOther, Location: v.Up + v.withWarnings(localPath(next))})
}

// localPath returns next if it is a relative path within the console, and otherwise the root.
func localPath(next string) string {
	to, err := url.Parse(next)
	if err != nil || to.IsAbs() || to.Host != "" || strings.HasPrefix(next, "/") || strings.ContainsAny(next, "\\\r\n") || strings.Contains(to.Path, "..") {
		return ""
	}
	return next
}

// requireAccountKey guards the pages about an account's queues and topics. It asks the user to sign in with an account's key, and
// counts the request against the account's quotas.
func requireAccountKey(do func(*pageRequest)) func(*pageRequest) {
	return func(v *pageRequest) {
		switch {
		case v.starting():
			v.showNotReady()
		case v.caller == nil && v.operator != nil:
			v.askToSignIn(v.t("signin.needsMessages", keyHolder(v.Operator)))
		case v.caller == nil:
			v.askToSignIn("")
		default:
			if e := v.config.Quotas.Take(v.Account, int(max(0, v.r.ContentLength))+len(v.r.URL.RawQuery)); e != nil {
				v.showError(e.Refusal())
				return
			}
			do(v)
		}
	}
}

// callTimeout limits a call to the cluster, so that the page arrives before the user gives up.
const callTimeout = 8 * time.Second

// timeoutOf returns the time limit of an action. A test delivery waits for the endpoint for up to 20 s.
func timeoutOf(do frontend.Action) time.Duration {
	if do == frontend.TestSubscription {
		return 20*time.Second + callTimeout
	}
	return callTimeout
}

// Denied returns the reason why the user may not perform an action on a queue, a topic or TOPIC/SUBSCRIPTION, or "" if they may. The
// check is not audited, because the user has not attempted the action.
func (v *pageRequest) Denied(action, on string) string {
	do, known := frontend.ParseAction([]byte(action))
	if !known {
		panic("BUG: no action " + action)
	}
	caller := *v.caller
	caller.Audit = nil
	name, subscription, _ := strings.Cut(on, "/")
	if _, denied := v.config.Backend.Authorize(&caller, do, name, subscription); denied != nil {
		return v.errorText(denied)
	}
	return ""
}

// authorizedCall checks the permission for an action and then calls run. on names a queue, a topic or TOPIC/SUBSCRIPTION; if it is
// empty, the action applies to the account.
func (v *pageRequest) authorizedCall(do frontend.Action, on string, run func(context.Context, frontend.Target) error) error {
	name, subscription, both := strings.Cut(on, "/")
	validSubscription := api.ValidName(subscription) || subscription == frontend.HistoryName
	if (on != "" && !api.ValidTopicName(name)) || (both && !validSubscription) {
		return v.localizedError("bad.name")
	}
	to, denied := v.config.Backend.Authorize(v.caller, do, name, subscription)
	if denied != nil {
		return denied
	}
	if do.Sends() {
		if full := v.config.Quotas.CheckBacklog(to.Account()); full != nil {
			return v.config.Backend.Advise(to, full)
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(v.r.Context()), timeoutOf(do))
	defer cancel()
	err := run(ctx, to)
	if !v.Live && !onlyReads.MatchString(do.String()) && (err == nil || api.EffectOf(err) != api.EffectNone) {
		v.mayHaveChanged.Store(true)
	}
	if refusal, ok := errors.AsType[*api.Error](err); ok && api.EffectOf(err) == api.EffectNone {
		if advised := v.config.Backend.Advise(to, refusal); advised != refusal {
			return advised
		}
	}
	return err
}

// callAndWait authorizes a call, sends it to a queue or topic, and waits for the reply.
func (v *pageRequest) callAndWait(do frontend.Action, name string, call api.Call) (reply *api.Reply, err error) {
	err = v.authorizedCall(do, name, func(ctx context.Context, to frontend.Target) error {
		reply, err = api.Await(ctx, func(done func(*api.Reply, error)) api.Pending { return v.config.Backend.Start(to, call, done) })
		return err
	})
	return reply, err
}

// localizedError returns an error with a text in the user's language.
func (v *pageRequest) localizedError(key string, values ...any) error {
	return errors.New(v.t(key, values...))
}

// redirectDone redirects to the page next, which shows the success message "done."+what.
func (v *pageRequest) redirectDone(what, next string, pairs ...any) error {
	v.redirect(string(link(next, append(pairs, "done", what)...)))
	return nil
}

// With returns the URL of this page with some parameters replaced. It leads to the first page of a list, unless pairs sets "page".
func (v *pageRequest) With(pairs ...any) template.URL {
	here, _, _ := strings.Cut(v.Here, "?")
	return v.To(here, pairs...)
}

// To is like With, but for another page.
func (v *pageRequest) To(page string, pairs ...any) template.URL {
	changed := dict(pairs...)
	for name, values := range v.r.URL.Query() {
		if _, given := changed[name]; !given && name != "page" && !slices.Contains(outcomeParameters, name) {
			pairs = append(pairs, name, values[0])
		}
	}
	return link(v.Up+page, pairs...)
}

// errorPage is rendered in place of a page that cannot be shown.
type errorPage struct {
	What    string
	Details string // the API's error text; may be empty
	Do      string // advice for the user; may be empty
	Request string
	Form    template.URL // of the page of the form that has failed, with its input; may be empty
	Explain template.URL // of the page that explains a refusal; may be empty
}

// showError renders the error page that fits an error from the cluster or the admin handler.
func (v *pageRequest) showError(err error) {
	status, key := http.StatusBadGateway, "error.failed"
	var denied *frontend.Denied
	var byAdmin *adminapi.Error
	refusal, internal := frontend.Refusal(frontend.GetQueueAttributes, err)
	switch {
	case errors.As(err, &byAdmin):
		status, key = byAdmin.Status, "error.operator"
		if status == http.StatusServiceUnavailable { // the change may have been made, and a proxy would repeat a 503
			status = http.StatusBadGateway
		}
	case errors.As(err, &denied), refusal.Is(api.ErrPermission):
		status, key = http.StatusForbidden, "error.denied"
	case refusal.Is(api.ErrQueueNotExist):
		status, key = http.StatusNotFound, "error.noQueue"
	case refusal.Is(api.ErrTopicNotExist):
		status, key = http.StatusNotFound, "error.noTopic"
	case refusal.Is(api.ErrSubscriptionNotExist):
		status, key = http.StatusNotFound, "error.noSubscription"
	case refusal.Is(api.ErrUpgradePending):
		status, key = http.StatusConflict, "error.notYet"
	case refusal.Is(api.ErrThrottled) && refusal.Reason == "rate_quota":
		status, key = http.StatusTooManyRequests, "error.quota"
	case refusal.Is(api.ErrThrottled):
		status, key = http.StatusServiceUnavailable, "error.busy"
	case internal:
		v.config.Logger.Warn("a console request failed", "path", v.r.URL.Path, "request_id", v.requestID, "error", err)
	default:
		status = http.StatusConflict
	}
	if name := v.r.PathValue("name"); status == http.StatusNotFound && byAdmin == nil { // the API's text would only repeat the title
		err = errors.New(oneLine(path.Join(name, v.r.PathValue("subscription")), 130))
	}
	v.showFailure(status, key, err)
}

// showFailure renders the error page with the text of key, and with the advice under key+".do" if the catalog has any.
func (v *pageRequest) showFailure(status int, key string, err error) {
	t := &errorPage{What: v.t(key), Request: strconv.FormatUint(v.requestID, 10)}
	if v.catalog.has(key + ".do") {
		t.Do = v.t(key + ".do")
	}
	if err != nil {
		t.Details = v.errorText(err)
	}
	if denied, ok := errors.AsType[*frontend.Denied](err); ok {
		t.Explain = link(v.Up+"why", "action", denied.Permission(), "resource", denied.Name)
	}
	if form := v.saveDraft(); form != "" {
		t.Form = link(v.Up + localPath(form))
	}
	v.render(status, "trouble", t.What, t)
}

// render writes a page with the given HTTP status.
func (v *pageRequest) render(status int, page, title string, data any) {
	v.Title, v.Data, v.Form = title, data, v.r.Form
	if done := v.r.URL.Query().Get("done"); v.Live && v.catalog.has("done."+done) {
		v.Done = v.t("done." + done)
		if n, counted := parseNumber(v.r.URL.Query().Get("restored")); counted && done == "rewound" {
			v.Done = v.t("jobs.rewound", formatNumber(n))
		}
	}
	var body bytes.Buffer
	if err := v.templates[v.Lang+" "+page]().Execute(&body, v); err != nil {
		v.config.Logger.Error("BUG: cannot render a console page", "page", page, "error", err)
		http.Error(v.w, v.t("error.failed"), http.StatusInternalServerError)
		return
	}
	text := body.String()
	if page != "confirm" && page != "signin" && v.typed != nil && (v.Live || v.Bad != "") {
		text = v.refill(text)
	}
	if page != "signin" && page != "choose-role" {
		text = v.stampForms(text)
	}
	v.respond(&response{Status: status, Page: []byte(text)})
}

// renderPage renders a page with status 200, or with 409 if the page reports a rejected form. It always returns nil.
func (v *pageRequest) renderPage(name, title string, data any) error {
	status := http.StatusOK
	if v.Bad != "" && !v.Live {
		status = http.StatusConflict
	}
	v.render(status, name, title, data)
	return nil
}
