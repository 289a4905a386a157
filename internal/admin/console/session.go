package console

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/proxy"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/roles"
)

// A session is a cookie that names the signed-in access key and the time at which the session expires:
//
//	END "." HMAC-SHA256 in hex "." ID in base64 "." NONCE
//
// The HMAC key combines a key derived from the cluster secret with the secret of the access key. So every node can verify the
// cookie, and forging it needs both secrets. The session is rejected while the access key is disabled. The cluster also
// records ended sessions, and the nonce distinguishes sessions that began in the same second. A browser may have two
// sessions: one for an account's key and one for an operator's key.

// SessionUse is the label with which the session signing keys are derived from the cluster secret.
const SessionUse = "console session"

// sessionLifetime covers a working day.
const sessionLifetime = 12 * time.Hour

// Keys has the access keys, and records their ended sessions for all nodes.
type Keys interface {
	auth.Keys
	// EndedSessions returns the ended sessions of an access key.
	EndedSessions(key string) api.EndedSessions
	// EndSession records a sign-out.
	EndSession(ctx context.Context, key string, session api.ConsoleSession) error
}

// signSession returns the signature of a session. cluster is empty if the cluster has no secret.
func signSession(cluster []byte, key *api.AccessKey, end string, epoch uint64, nonce string) []byte {
	mac := hmac.New(sha256.New, append(cluster[:len(cluster):len(cluster)], key.Secret...))
	fmt.Fprintf(mac, "cmq console\n%s\n%s\n%d\n%s", end, key.ID, epoch, nonce)
	return mac.Sum(nil)
}

// sessionKeys returns Config.SessionKeys, or a single empty key if there are none.
func (c *Console) sessionKeys() [][]byte {
	if keys := c.config.SessionKeys(); len(keys) > 0 {
		return keys
	}
	return [][]byte{nil}
}

// newSessionCookie returns the cookie value for a new session.
func (c *Console) newSessionCookie(key *api.AccessKey, now time.Time) string {
	end := strconv.FormatInt(now.Add(sessionLifetime).Unix(), 10)
	nonce := rand.Text()
	ended := c.config.Keys.EndedSessions(key.ID)
	signature := hex.EncodeToString(signSession(c.sessionKeys()[0], key, end, ended.Epoch, nonce))
	return end + "." + signature + "." + base64.RawURLEncoding.EncodeToString([]byte(key.ID)) + "." + nonce
}

// verifySession returns the session of a cookie and its access key, which may be disabled. The key is nil if the cookie is invalid
// or the session has ended.
func (c *Console) verifySession(cookie string, now time.Time) (key *api.AccessKey, session api.ConsoleSession) {
	return c.verifySessionIn(c.config.Keys, cookie, now)
}

func (c *Console) verifySessionIn(
	keys auth.Keys, cookie string, now time.Time,
) (key *api.AccessKey, session api.ConsoleSession) {
	parts := strings.Split(cookie, ".")
	if len(parts) != 4 {
		return nil, session
	}
	end, err := strconv.ParseInt(parts[0], 10, 64)
	id, wrong := base64.RawURLEncoding.DecodeString(parts[2])
	if err != nil || wrong != nil || now.Unix() >= end {
		return nil, session
	}
	key, known := keys.Key(string(id))
	if !known {
		return nil, session
	}
	ended := c.config.Keys.EndedSessions(key.ID)
	for _, cluster := range c.sessionKeys() {
		signature := signSession(cluster, key, parts[0], ended.Epoch, parts[3])
		session = api.ConsoleSession{ID: binary.BigEndian.Uint64(signature), Expires: end}
		if hmac.Equal([]byte(hex.EncodeToString(signature)), []byte(parts[1])) && !slices.Contains(ended.SignedOut, session) {
			return key, session
		}
	}
	return nil, api.ConsoleSession{}
}

// sessionKey returns the access key of the browser's session of this kind, or nil. It deletes the cookie of a disabled or expired
// key.
func (v *pageRequest) sessionKey(kind string) *api.AccessKey {
	return v.sessionKeyIn(v.config.Keys, kind)
}

func (v *pageRequest) sessionKeyIn(keys auth.Keys, kind string) *api.AccessKey {
	key, session := v.verifySessionIn(keys, v.readCookie(kind), time.Now())
	if key == nil || (v.config.NoKeySignIn && !key.IsTemporary()) {
		return nil
	}
	now := v.config.Clock.Now()
	if key.IsTemporary() {
		now = time.Now()
	}
	if !key.Enabled || key.Expired(now) {
		v.setCookie(kind, "", 0)
		return nil
	}
	if v.isIdle(kind, key, session, time.Now()) {
		v.wasIdle = true
		return nil
	}
	if v.r.Header.Get("Cmq-Live") == "" { // a page that refreshes itself does not show that anyone is there
		v.recordActivity(kind, key, v.readCookie(kind), time.Now())
	}
	return key
}

// authenticate verifies an access key in the same way as the login of a TCP client. For a valid operator's key it returns operator
// == true together with a refusal, because such a key has no permissions on messages.
func (c *Console) authenticate(id, secret string) (who *auth.Principal, operator bool, refusal *api.Error) {
	const client = "console"
	who, refusal = c.verifier.Connect([]byte(id), []byte(client), []byte(auth.SignConnect(client, id, secret, true)), []byte("sha256"))
	return who, refusal != nil && refusal.Is(api.ErrPermission), refusal
}

// cookieName includes a hash of the cluster name. Browsers send a cookie to all ports of a host, and a user may work with two
// clusters on one machine.
func (v *pageRequest) cookieName(kind string) string {
	sum := sha256.Sum256([]byte(v.config.Cluster))
	name := fmt.Sprintf("cmq-%s-%x", kind, sum[:4])
	if v.usesTLS() {
		return "__Host-" + name
	}
	return name
}

// usesTLS reports whether the browser uses TLS, to this node or to a proxy.
func (v *pageRequest) usesTLS() bool {
	forwarded := v.r.Header.Values("X-Forwarded-Proto") // the proxy's value comes after any that the browser has sent
	if v.r.TLS != nil || len(forwarded) > 0 && forwarded[len(forwarded)-1] == "https" {
		return true
	}
	conn, ok := http1.ConnOf(v.r).(interface{ IsTLS() bool })
	return ok && conn.IsTLS()
}

// provenTLS is like usesTLS, but believes only a trusted proxy. It is for decisions about access.
func (v *pageRequest) provenTLS() bool {
	conn := http1.ConnOf(v.r)
	viaTrustedProxy := conn != nil && v.client().Addr() != proxy.RemoteAddr(conn).Addr() // the server has taken the address from its header
	return v.r.TLS != nil || !frontend.IsPlaintext(conn) || viaTrustedProxy && v.usesTLS()
}

// client returns the address of the browser, or the zero value if it is unknown.
func (v *pageRequest) client() netip.AddrPort {
	client, _ := netip.ParseAddrPort(v.r.RemoteAddr)
	return client
}

func (v *pageRequest) setCookie(kind, value string, lasts time.Duration) {
	cookie := &http.Cookie{Name: v.cookieName(kind), Value: value, Path: "/", Secure: v.usesTLS(), HttpOnly: true, SameSite: http.SameSiteLaxMode, MaxAge: int(lasts / time.Second)}
	if value == "" {
		cookie.MaxAge = -1
	}
	http.SetCookie(v.w, cookie)
}

func (v *pageRequest) readCookie(kind string) string {
	cookie, err := v.r.Cookie(v.cookieName(kind))
	if err != nil {
		return ""
	}
	return cookie.Value
}

// Kinds of cookies.
const (
	accountCookie    = "key"
	operatorCookie   = "operator"
	appearanceCookie = "look"
	favouritesCookie = "favourites"
)

// authenticateSessions verifies the session cookies and records the signed-in keys in v.
func (v *pageRequest) authenticateSessions() {
	v.wasStarting = v.starting()
	if key := cmp.Or(v.sessionKey(accountCookie), v.substituteKey()); key != nil && key.Owner != api.Operators {
		if who, _, refusal := v.authenticate(key.ID, key.Secret); refusal == nil {
			v.caller = &frontend.Caller{Principal: who, RemoteAddr: v.client(), Plaintext: !v.provenTLS(), RequestID: v.requestID, Audit: v.config.Notes}
			v.caller.Interactive = true
			v.Account, v.Key, v.Root = who.Account(), who.KeyID(), who.Root()
			v.accountKey, v.User, v.Manages = key, who.User(), v.isAdministrator(who.User())
		}
	}
	key := v.sessionKey(operatorCookie)
	if key == nil && v.caller != nil && v.isDevKey(v.caller.Principal) {
		key = v.config.DevOperator
	}
	if key != nil && key.Owner == api.Operators {
		v.operator, v.Operator, v.Manages = key, key.ID, true
	}
}

// isDevKey reports whether a key also acts as Config.DevOperator. All other keys keep their own permissions.
func (c *Console) isDevKey(who *auth.Principal) bool {
	return c.config.DevOperator != nil && who.KeyID() == c.config.DevKey && who.Root()
}

// substituteKey returns the key of Config.AnyKey, or nil if this request cannot use one.
func (v *pageRequest) substituteKey() *api.AccessKey {
	if v.config.AnyKey == "" || auth.FromForeignPage(v.r.Host, v.r.Header.Get) {
		return nil
	}
	key, _ := v.config.Keys.Key(v.config.AnyKey)
	return key
}

// starting reports whether this node lacks access keys, or lacked them when it checked the request's sessions.
func (v *pageRequest) starting() bool {
	keys, ok := v.config.Keys.(auth.Loading)
	return v.wasStarting || (ok && !keys.Loaded())
}

// signInForm is the data of the sign-in page.
type signInForm struct {
	Next string // the page to open after signing in, relative to the console's root
	Why  string // why a sign-in is required; may be empty
	ID   string
	Bad  string // why the last attempt failed

	Details  string         // what the identity provider or its token has said about Bad; may be empty
	SignOuts []providerLink // for a person who may still have a session at a provider

	Operator bool // only an operator's key is accepted
}

func (v *pageRequest) signInPage() {
	form := &signInForm{Next: v.r.FormValue("next"), Operator: v.formValue("operator") != ""}
	if v.formValue("left") != "" {
		form.SignOuts = v.signOutLinks(v.readCookie(hintCookie))
	}
	v.render(http.StatusOK, "signin", v.t("signin.title"), form)
}

// askToSignIn renders the sign-in page for a user who has no session of the required kind.
func (v *pageRequest) askToSignIn(why string) {
	form := &signInForm{Next: v.Here, Why: why, Operator: why == v.t("signin.needsOperator")}
	if v.wasIdle {
		form.Why = v.t("signin.idle")
	}
	switch {
	case v.r.Method != http.MethodPost:
	case v.isRepetition():
		form.Bad = v.t("form.repeated")
	default:
		form.Bad = v.t("signin.notSubmitted")
		if back := v.saveDraft(); back != "" {
			form.Next = back
			form.Bad += " " + v.t("signin.inputKept")
		}
	}
	v.render(http.StatusUnauthorized, "signin", v.t("signin.title"), form)
}

// AcceptsKeys reports whether people can sign in with an access key.
func (v *pageRequest) AcceptsKeys() bool { return !v.config.NoKeySignIn }

// Unencrypted reports whether what the user types would cross a network without TLS. It judges by the browser's address
// for the console, because a container sees even a local browser as remote.
func (v *pageRequest) Unencrypted() bool { return !v.usesTLS() && !proxy.IsLoopbackHost(v.r.Host) }

func (v *pageRequest) signIn() {
	form := &signInForm{Next: v.r.FormValue("next"), ID: strings.TrimSpace(v.r.FormValue("id")), Operator: v.formValue("operator") != ""}
	if v.config.NoKeySignIn {
		v.config.Roles.Refuse(v.audited(signInAction), "sign-in with an access key is turned off")
		form.Bad = v.t("signin.keysOff")
		v.render(http.StatusForbidden, "signin", v.t("signin.title"), form)
		return
	}
	secret := strings.TrimSpace(v.r.FormValue("secret"))
	if _, known := v.config.Keys.Key(form.ID); !known && !api.IsTemporaryID(form.ID) && !v.starting() {
		if key := v.substituteKey(); key != nil {
			form.ID, secret, form.Operator = key.ID, key.Secret, false
		}
	}
	who, operator, refusal := v.authenticate(form.ID, secret)
	key, known := v.config.Keys.Key(form.ID)
	if !known {
		refusal, operator = cmp.Or(refusal, api.ErrKeyUnknown), false
	}
	if refusal != nil && !operator {
		switch {
		case v.starting():
			form.Bad = v.t("signin.starting")
		case refusal.Is(api.ErrKeyDisabled):
			form.Bad = v.t("signin.disabled")
		default: // do not reveal whether the key exists
			form.Bad = v.t("signin.wrong")
		}
		v.config.Notes.RecordAuthFailure(v.client(), form.ID, refusal)
		v.render(http.StatusForbidden, "signin", v.t("signin.title"), form)
		return
	}
	if form.Operator && !operator && !v.isDevKey(who) {
		form.Why, form.Bad = v.t("signin.needsOperator"), v.t("signin.notOperator")
		v.render(http.StatusForbidden, "signin", v.t("signin.title"), form)
		return
	}
	v.config.Roles.RecordSession(key, v.audited(signInAction))
	v.beginSession(key, form.Next)
}

// audited describes this request for the audit log.
func (v *pageRequest) audited(action string) roles.Request {
	return roles.Request{From: v.client().Addr(), Action: action}
}

// beginSession signs the browser in with a key, and redirects to the page next.
func (v *pageRequest) beginSession(key *api.AccessKey, next string) {
	kind := accountCookie
	if key.Owner == api.Operators {
		kind, next = operatorCookie, cmp.Or(next, "cluster") // the start page needs an account's key
	}
	cookie := v.newSessionCookie(key, time.Now())
	v.setCookie(kind, cookie, sessionLifetime)
	v.recordActivity(kind, key, cookie, time.Now())
	v.redirect(next)
}

// signOut deletes the browser's cookies, and ends their sessions so that copies of the cookies are refused too.
func (v *pageRequest) signOut() {
	v.setCookie(accountCookie, "", 0)
	v.setCookie(operatorCookie, "", 0)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(v.r.Context()), callTimeout)
	defer cancel()
	if err := cmp.Or(v.endSession(ctx, accountCookie), v.endSession(ctx, operatorCookie)); err != nil {
		v.showFailure(http.StatusServiceUnavailable, "error.signOut", err)
		return
	}
	if hint := v.readCookie(hintCookie); hint != "" || api.IsTemporaryID(v.Key) || api.IsTemporaryID(v.Operator) {
		v.setCookie(hintCookie, hint, hintAfterSignOut)
		v.redirect("sign-in?left=1")
	} else {
		v.redirect("sign-in")
	}
}

// isSessionKey reports whether one of the browser's sessions depends on the key or trust rule with this id.
func (v *pageRequest) isSessionKey(id string) bool {
	return id == api.StoredKeyID(v.Key) || id == api.StoredKeyID(v.Operator)
}

// keyHolder returns the person or workload for a temporary key, and otherwise the key's id.
func keyHolder(key string) string {
	if t, ok := api.ParseTemporaryID(key); ok {
		return t.Subject
	}
	return key
}

func (v *pageRequest) endSession(ctx context.Context, kind string) error {
	key, session := v.verifySession(v.readCookie(kind), time.Now())
	if key == nil {
		return nil
	}
	if err := v.config.Keys.EndSession(ctx, key.ID, session); err != nil {
		return err
	}
	v.config.Roles.RecordSession(key, v.audited(signOutAction))
	return nil
}
