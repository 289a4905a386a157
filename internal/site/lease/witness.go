package lease

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
	"github.com/opencmq/cmq/internal/site/witness"
)

// QuickTimeout limits a short request to the other site or the witness. Several of these must fit into an operator's request.
const QuickTimeout = 2 * time.Second

// witnessDialTimeout is the time after which a new attempt to connect to the witness begins. The kernel would retransmit a lost
// packet only after one second, and then after three.
const witnessDialTimeout = 600 * time.Millisecond

// Witness is this node's client of the witness. It keeps no connection: each request has its own.
type Witness struct {
	node    *local.Node
	meta    *local.Metadata
	secrets local.Secrets
	dial    link.Dial

	mu     sync.Mutex
	id     uint64 // the api.WitnessState.ID to which serial belongs
	serial uint64 // see witness.Request.Serial
}

// NewWitness returns a client. If dial is nil, it uses the real network.
func NewWitness(node *local.Node, metadata *local.Metadata, secrets local.Secrets, dial link.Dial) *Witness {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return &Witness{node: node, meta: metadata, secrets: secrets, dial: dial}
}

// Ask sends a request to the witness that the site record names, and fills in Request.Pair and Request.Serial.
// A site that went back in time sends nothing, so it gets no lease and cannot change what the witness has stored.
func (w *Witness) Ask(ctx context.Context, sites *api.Sites, q witness.Request) (witness.Response, error) {
	if w.meta.WentBack(sites) {
		return witness.Response{}, failover.ErrWentBack
	}
	code, pair, err := w.MaskCode(sites, sites.WitnessState.Key)
	if err != nil {
		return witness.Response{}, err
	}
	ctx, cancel := clock.WithTimeout(ctx, w.node.Clock, QuickTimeout)
	defer cancel()
	conn, err := w.connect(ctx, sites.Witness)
	if err != nil {
		return witness.Response{}, err
	}
	q.Pair, q.Serial = pair, w.serialOf(sites.WitnessState.ID)
	a, err := witness.Ask(ctx, conn, string(code), q)
	if err == nil && a.Refusal == "" {
		w.recordSerial(sites.WitnessState.ID, a.Serial)
	}
	return a, err
}

func (w *Witness) serialOf(id uint64) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if id != w.id {
		return 0
	}
	return w.serial
}

// recordSerial keeps the highest serial, because responses may arrive out of order.
func (w *Witness) recordSerial(id, serial uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if id != w.id || serial > w.serial {
		w.id, w.serial = id, serial
	}
}

func (w *Witness) connect(ctx context.Context, addr string) (net.Conn, error) {
	for {
		attempt, cancel := clock.WithTimeout(ctx, w.node.Clock, witnessDialTimeout)
		conn, err := w.dial(attempt, "tcp", addr)
		cancel()
		if timeout := net.Error(nil); !errors.As(err, &timeout) || !timeout.Timeout() || ctx.Err() != nil {
			return conn, err
		}
	}
}

// MaskCode XORs the witness's code with a pad derived from the pair's secret, so the same call masks and unmasks. The masked
// code is the same in the records of both sites, and needs no further encryption. pair is the name under which the witness knows the
// two sites.
func (w *Witness) MaskCode(sites *api.Sites, code []byte) (masked []byte, pair string, err error) {
	secret, err := w.secrets.PairSecret(sites)
	if err != nil {
		return nil, "", err
	}
	const nameSize = 16
	pad, err := hkdf.Key(sha256.New, []byte(secret), nil, "cmq witness "+sites.Witness, len(code))
	if err != nil {
		return nil, "", err
	}
	subtle.XORBytes(pad, pad, code)
	name, err := hkdf.Key(sha256.New, []byte(secret), nil, "cmq pair", nameSize)
	return pad, hex.EncodeToString(name), err
}
