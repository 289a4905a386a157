package link

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// joinTimeout limits the call of a joining cluster.
const joinTimeout = 5 * time.Second

// NewSecret returns a random secret for an invitation or a pair.
func NewSecret() string { return rand.Text() }

// Invitation is what a cluster needs in order to call the cluster that it will join.
type Invitation struct {
	Site   api.Site // the inviting site, without its client addresses
	Secret string
}

// A code is codePrefix followed by the URL-safe base64 encoding of: number | name | cluster | addresses | secret | CRC-32 of these.
const codePrefix = "cmqsite1-"

var errCode = errors.New("the link code is invalid or incomplete; copy the whole code that cmq site link printed, without spaces or line breaks")

func (v *Invitation) fields(f *codec.Form) {
	codec.Uint(f, &v.Site.Number)
	f.Text(&v.Site.Name)
	codec.Uint(f, &v.Site.Cluster)
	f.Texts(&v.Site.Addrs)
	f.Text(&v.Secret)
}

// Code encodes the invitation as one word that an operator can copy.
func (v *Invitation) Code() string {
	f := codec.Writer(nil)
	v.fields(&f)
	sum := crc32.ChecksumIEEE(f.Out)
	codec.Uint(&f, &sum)
	return codePrefix + base64.RawURLEncoding.EncodeToString(f.Out)
}

// ReadCode is the inverse of Code.
func ReadCode(code string) (*Invitation, error) {
	code = strings.TrimSpace(code)
	data, _ := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(code, codePrefix))
	v, f := new(Invitation), codec.FormOf(data)
	v.fields(&f)
	if v.Code() != code {
		return nil, errCode
	}
	return v, nil
}

// Errors of Join which mean that the call was not delivered.
var (
	ErrNotInvited = errors.New("the other cluster does not know this link code")
	ErrNotReached = errors.New("no node of the other cluster can be reached")
)

// Join calls the Joins service at a node of the inviting cluster. api.ErrUnknownOutcome means that the call may have been delivered,
// and an *api.Error that it was refused.
func (l *Link) Join(ctx context.Context, v *Invitation, payload []byte) (answer []byte, err error) {
	keys := Keys(v.Secret, 0, v.Site.Cluster)
	why, failed := ErrNotReached, ""
	for _, addr := range v.Site.Addrs {
		conn, err := l.connect(ctx, keys, addr, dialTimeout, (*tls.Conn).Handshake)
		if err == nil {
			return sendJoin(ctx, conn, payload)
		}
		if errors.Is(err, ErrWrongKey) {
			why = ErrNotInvited
		}
		failed += fmt.Sprintf("; %s: %v", addr, err)
	}
	return nil, fmt.Errorf("%w%s", why, failed)
}

// sendJoin is the joining cluster's side of the connection, which carries one frame in each direction.
func sendJoin(ctx context.Context, conn *tls.Conn, payload []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.NetConn().Close() })
	f := frame{kind: kindCall, service: Joins, body: payload}
	_, err := conn.Write(f.appendTo(nil))
	if err == nil {
		f, err = readFrame(conn)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %v", api.ErrUnknownOutcome, err)
	}
	return f.outcome()
}

// serveJoin is the inviting cluster's side. The connection must outlive the invitation, because a successful call ends the
// invitation.
func (l *Link) serveJoin(conn *tls.Conn) {
	f, err := readFrame(deadlineReader{conn})
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), joinTimeout)
	defer cancel()
	answer, err := api.Await(ctx, func(done func([]byte, error)) api.Pending {
		return l.handler(f.service, f.service == Joins)(f.body, time.Time{}, func(answer []byte, err error) bool {
			done(answer, err)
			return true
		})
	})
	if ctx.Err() == nil { // otherwise send nothing, so that the caller sees an unknown outcome
		f = frame{message: answerOf(0, answer, err, false)}
		_, _ = conn.Write(f.appendTo(nil)) // if this fails, the caller also sees an unknown outcome
	}
}
