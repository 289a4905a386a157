package transport

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
)

// A node that belongs to no cluster yet discovers the state of other nodes, for the bootstrap. Each question uses its own
// connection: a hello of the kind discovery, a welcome, one request and one reply.

// Ask sends a discovery question to the node that is expected at addr. cluster is the stamp for the hello. The
// error is a connection error, a *RefusedError or an *AuthError.
func (t *Transport) Ask(ctx context.Context, to api.NodeID, addr string, cluster uint64, question []byte) (answer []byte, err error) {
	err = t.dial(ctx, t.cfg.Dial, to, addr, func(w *wire) error {
		if _, err := w.sendHello(hello{version: helloVersion, kind: discovery, cluster: cluster, from: t.cfg.Node, to: to}); err != nil {
			return err
		}
		if err := w.send(typeRequest, question); err != nil {
			return err
		}
		h, payload, err := w.read()
		if err == nil && h.typ != typeReply {
			err = errFrameType
		}
		answer = payload
		w.conn.Close()
		return err
	})
	return answer, err
}

// Ask is like Transport.Ask, for a program that is not a node. It uses only Node, Dial, Auth and the timeouts from cfg.
func Ask(ctx context.Context, cfg Config, to api.NodeID, addr string, cluster uint64, question []byte) ([]byte, error) {
	t := &Transport{cfg: cfg.withDefaults()}
	return t.Ask(ctx, to, addr, cluster, question)
}

// answerDiscovery is the server side of Ask.
func (t *Transport) answerDiscovery(w *wire) error {
	h, question, err := w.read()
	switch {
	case err != nil:
		return fmt.Errorf("the peer sent no discovery request: %w", err)
	case h.typ != typeRequest || t.cfg.OnDiscovery == nil:
		return errFrameType
	}
	return w.send(typeReply, t.cfg.OnDiscovery(question))
}
