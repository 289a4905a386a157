package auth

import (
	"bytes"
	"crypto/subtle"
	"strconv"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// Keys looks up access keys. A returned value must never be modified; a changed key is a new value.
type Keys interface {
	Key(id string) (*api.AccessKey, bool)
}

// Loading is implemented by Keys that are not available at startup. Unless a key is certainly absent, its client is
// told to try another server. "Key does not exist" would make clients give up.
type Loading interface {
	// Loaded reports whether the node has all keys now. It says nothing about an earlier call of Key.
	Loaded() bool
	// Absent reports whether the node has all keys, and none has this id.
	Absent(id string) bool
}

// Users is implemented by Keys that know the permissions of users. Without it, users other than root may do nothing.
type Users interface {
	// Revision increases with every change of permissions.
	Revision() uint64
	// Permissions returns the permissions of the user with this number. It returns the same pointer as long as they do not change.
	Permissions(user string) *policy.Permissions
	// Root returns the permissions of the account's root user. The pointer changes when the resources shared with the account
	// change.
	Root(account string) *policy.Permissions
}

// mayExist reports whether a key that was not found may exist nevertheless.
func (v *Verifier) mayExist(id string) bool {
	keys, ok := v.config.Keys.(Loading)
	return ok && len(id) <= maxIDLength && !keys.Absent(id)
}

// refuseMissing returns the refusal of a key that was not found, or sends the client to another node if the key may exist.
func (v *Verifier) refuseMissing(id string, refusal *api.Error) *api.Error {
	if v.mayExist(id) {
		return api.ErrTryAnotherNode
	}
	return refusal
}

// Config configures a Verifier.
type Config struct {
	Keys   Keys
	Window time.Duration    // how far a timestamp may differ from Clock in either direction; 0 disables the check
	Clock  func() time.Time // time.Now if nil

	// NodeClock decides when access keys expire; Clock does if it is nil. They differ when a test advances a node, while clients sign with real time.
	NodeClock clock.Clock

	ClockCheck ClockCheck // may be nil

	// Aliases are additional hosts ("name" or "name:port") that clients may have been configured with, for servers behind a proxy
	// that changes the Host header.
	Aliases []string

	// AppIDOwner is the account of unsigned requests with the parameter appId, which the published Go client sends when it has
	// neither id nor key ("private deployment"). If it is empty, such requests are refused like any unsigned request.
	AppIDOwner string

	// AnyKey, which only a development server sets, is the id of a key. A request with no key or an unknown key id then counts as signed
	// with that key. Requests with a known key are still verified, so that permissions can be tested, but may have any date.
	AnyKey string
}

// DefaultWindow is the default for the allowed clock skew between client and server, and so for how long a captured
// request can be repeated. It is the limit of AWS; CMQ documents none.
const DefaultWindow = 15 * time.Minute

// Request holds the parts of a request that the signature covers.
type Request struct {
	Method string  // "GET" or "POST"
	Host   string  // the Host header
	Path   string  // as on the request line, undecoded, without the query
	Params []Param // in the order of Sort, without duplicates

	ForeignPage bool // see FromForeignPage; it matters only with Config.AnyKey
}

// Verifier verifies signatures. It is safe for concurrent use.
type Verifier struct {
	config Config
	mu     sync.RWMutex
	cache  map[string]*cachedKey // by key id, only of keys that existed when last looked up
	ended  bool                  // a principal has ended since the last Recheck
	dummy  *cachedKey
	users  Users               // nil: only root users may do anything
	root   *policy.Permissions // the permissions of root users if users is nil

	unsigned *Principal // of requests without a key, see Config.AppIDOwner
	tails    sync.Pool  // *[]byte
}

// NewVerifier creates a Verifier.
func NewVerifier(config Config) *Verifier {
	if config.Clock == nil {
		config.Clock = time.Now
	}
	if config.AnyKey != "" {
		config.Window = 0
	}
	const secret = "no request is signed with this"
	root := policy.Root()
	users, _ := config.Keys.(Users)
	return &Verifier{
		config: config,
		users:  users,
		root:   root,
		cache:  make(map[string]*cachedKey),
		dummy:  &cachedKey{key: &api.AccessKey{Secret: secret}, hashers: newHashers(secret)},
		tails:  sync.Pool{New: func() any { return new([]byte) }},

		unsigned: &Principal{key: &api.AccessKey{Owner: config.AppIDOwner}, permissions: root},
	}
}

// Verify returns the principal that signed the request. Errors, in the order of the checks:
//
//	ErrParameterMissing  Timestamp, Nonce, SecretId or Signature is missing (an empty SecretId counts as missing)
//	ErrParameterType     Timestamp or Nonce is not an unsigned decimal number
//	ErrParameterRange    Timestamp does not fit in 64 bits
//	ErrSignature         Timestamp is outside the window; ErrTryAnotherNode if the node's clock is wrong
//	ErrKeyUnknown        no such SecretId; ErrTryAnotherNode if the keys are not loaded yet
//	ErrSignature         the signature does not match the key
//	ErrKeyDisabled       the key is disabled
//	ErrKeyExpired        the key has expired; ErrTokenExpired for a temporary key
//	ErrPermission        the key belongs to an operator, who has no permissions on messages
//
// A request with an unknown id costs as many hashes as a request with a wrong signature.
func (v *Verifier) Verify(r *Request) (*Principal, *api.Error) {
	c, refusal := v.parseCommon(r.Params)
	if principal := v.substitute(c.secretID, r.ForeignPage); principal != nil {
		return principal, nil
	}
	if refusal != nil {
		return nil, refusal
	}
	if c.unsigned {
		return v.unsigned, nil
	}
	cached, known := v.lookup(c.secretID)
	return v.conclude(c.secretID, cached, known, v.matches(r, cached, &c), c.timestamp)
}

// conclude returns the result for a CMQ request, given whether its key is known and its signature is valid.
func (v *Verifier) conclude(id []byte, cached *cachedKey, known, valid bool, timestamp uint64) (*Principal, *api.Error) {
	inWindow := v.inWindow(timestamp)
	if known && valid {
		v.observeTimestamp(inWindow)
	}
	switch {
	case !inWindow && v.clockIsWrong():
		return nil, api.ErrTryAnotherNode
	case !inWindow:
		return nil, api.ErrSignature.Because("the request's timestamp is %d, and the server's time is %d; "+
			"they may differ by at most %d seconds (auth.clock_skew)",
			timestamp, v.config.Clock().Unix(), int64(v.config.Window/time.Second))
	case !known:
		return nil, v.refuseMissing(string(id), api.ErrKeyUnknown)
	case !valid:
		return nil, api.ErrSignature
	}
	return v.principal(cached)
}

// commonParams are the parameters that every signed request carries.
type commonParams struct {
	timestamp uint64
	secretID  []byte
	signature []byte
	sha256    bool
	unsigned  bool // appId mode
}

func (v *Verifier) parseCommon(params []Param) (c commonParams, refusal *api.Error) {
	var timestamp, nonce []byte
	var appID bool
	for i := range params {
		p := &params[i]
		switch string(p.Name) {
		case "Timestamp":
			timestamp = present(p.Value)
		case "Nonce":
			nonce = present(p.Value)
		case "SecretId":
			c.secretID = p.Value
		case "Signature":
			c.signature = restorePlus(present(p.Value))
		case "SignatureMethod":
			c.sha256 = isSHA256(p.Value)
		case "appId":
			appID = true
		}
	}
	if appID && v.config.AppIDOwner != "" && len(c.secretID) == 0 && c.signature == nil {
		c.unsigned = true
		return c, nil
	}
	c.timestamp, refusal = decimal("Timestamp", timestamp)
	if refusal != nil {
		return c, refusal
	}
	switch {
	case nonce == nil:
		return c, api.ErrParameterMissing("Nonce")
	case !digits(nonce):
		return c, api.ErrParameterType("Nonce")
	case len(c.secretID) == 0:
		return c, api.ErrParameterMissing("SecretId")
	case c.signature == nil:
		return c, api.ErrParameterMissing("Signature")
	}
	return c, nil
}

// restorePlus restores the '+' characters of a signature that was sent without escaping, which form decoding turns into spaces.
// Base64 contains no spaces.
func restorePlus(signature []byte) []byte {
	if bytes.IndexByte(signature, ' ') < 0 {
		return signature
	}
	return bytes.ReplaceAll(signature, []byte(" "), []byte("+"))
}

// present returns a non-nil slice, to distinguish an empty value from a missing one.
func present(value []byte) []byte {
	if value == nil {
		return []byte{}
	}
	return value
}

func decimal(name string, text []byte) (uint64, *api.Error) {
	switch {
	case text == nil:
		return 0, api.ErrParameterMissing(name)
	case !digits(text):
		return 0, api.ErrParameterType(name)
	}
	n, err := strconv.ParseUint(string(text), 10, 64)
	if err != nil {
		return 0, api.ErrParameterRange(name)
	}
	return n, nil
}

func digits(text []byte) bool {
	for _, c := range text {
		if c < '0' || c > '9' {
			return false
		}
	}
	return len(text) > 0
}

func (v *Verifier) inWindow(timestamp uint64) bool {
	if v.config.Window == 0 {
		return true
	}
	const latest = 1 << 40 // seconds; beyond it the subtraction below could overflow
	if timestamp > latest {
		return false
	}
	skew := v.config.Clock().Unix() - int64(timestamp)
	window := int64(v.config.Window / time.Second)
	return -window <= skew && skew <= window
}

// matches reports whether the request's signature matches one of the strings that the client may have signed.
//
// In a POST, the Python and PHP clients omit every parameter whose value begins with '@' from the string to sign, but still send it.
// So if nothing else matches, the strings without such values are tried. Only message bodies, tags and keys may be omitted, and the
// signature does not protect the omitted values.
func (v *Verifier) matches(r *Request, cached *cachedKey, c *commonParams) bool {
	buffer := v.tails.Get().(*[]byte)
	defer v.putTail(buffer)
	h := cached.get(c.sha256)
	defer cached.put(h, c.sha256)

	var tail []byte
	try := func(host, path string) bool {
		return subtle.ConstantTimeCompare(h.sign(r.Method, host, path, tail), c.signature) == 1
	}
	tail, _ = appendTail((*buffer)[:0], r.Params, false)
	*buffer = tail
	if candidates(r, v.config.Aliases, try) {
		return true
	}
	if r.Method != "POST" {
		return false
	}
	tail, skipped := appendTail((*buffer)[:0], r.Params, true)
	*buffer = tail
	return skipped && candidates(r, v.config.Aliases, try)
}

// maxPooledTail is the largest buffer that is returned to the pool, so that a rare large request does not hold memory permanently.
// It fits the wide sends of the Go SDK's defaults.
const maxPooledTail = 512 << 10

func (v *Verifier) putTail(buffer *[]byte) {
	if cap(*buffer) <= maxPooledTail {
		v.tails.Put(buffer)
	}
}
