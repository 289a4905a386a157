package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/raft/transport"
)

// PeerRequestTag marks a call between nodes that relays a GET request to the admin server of the called node:
//
//	request:  u8 = 254, in place of the version byte of package route | path and query
//	response: status u16, little endian | body
const PeerRequestTag = 0xfe

// isRelayed reports whether a path can be requested through another node.
func (s *Server) isRelayed(path string) bool {
	bindings := s.bindings[http.MethodGet+" "+path]
	return len(bindings) > 0 && bindings[0].route.Relayed
}

// accessOf returns the access rule for a request to a route. A request through this node has the rule of its target,
// which the other node does not apply again.
func (s *Server) accessOf(route *adminapi.Route, r *http.Request) adminapi.Access {
	if route.Path != adminapi.Relay.Path {
		return route.Access
	}
	path := "/" + r.PathValue("path")
	if !s.isRelayed(path) {
		return route.Access
	}
	return s.bindings[http.MethodGet+" "+path][0].route.Access
}

// serveRelay serves adminapi.Relay.
func (s *Server) serveRelay(w http.ResponseWriter, r *http.Request) {
	id, err := strconv.ParseUint(r.PathValue("node"), 10, 16)
	path := "/" + r.PathValue("path")
	switch {
	case err != nil || s.node.Meta.Table().Node(api.NodeID(id)) == nil:
		writeError(w, adminapi.Errorf(adminapi.CodeNotFound, "the cluster has no node %q", r.PathValue("node")))
		return
	case !s.isRelayed(path):
		writeError(w, adminapi.Errorf(adminapi.CodeForbidden, "this request cannot be relayed to another node; "+
			"send it to the admin address of the node itself"))
		return
	case api.NodeID(id) == s.node.ID:
		s.mux.ServeHTTP(w, relayedRequest(r.Context(), path+"?"+r.URL.RawQuery))
		return
	}
	ctx, cancel := withTimeout(r.Context(), callTimeout)
	defer cancel()
	status, body, err := s.node.callPeer(ctx, api.NodeID(id), path+"?"+r.URL.RawQuery)
	switch {
	case errors.As(err, new(*transport.HandlerError)):
		writeError(w, adminapi.Wrap(adminapi.CodeRelayUnsupported, err))
	case err != nil:
		writeError(w, adminapi.Wrap(adminapi.CodeUpstreamFailed, err))
	default:
		w.WriteHeader(status)
		_, _ = w.Write(body) // the client may have disconnected
	}
}

// peerClient returns a client for the relayed endpoints of another node. It uses the peer connection.
func (n *Node) peerClient(id api.NodeID) *adminapi.Client {
	return &adminapi.Client{URL: "http://peer", Transport: adminapi.HandlerTransport(func(w http.ResponseWriter, r *http.Request) {
		status, body, err := n.callPeer(r.Context(), id, r.URL.RequestURI())
		if err != nil {
			writeError(w, adminapi.Wrap(adminapi.CodeUpstreamFailed, err))
			return
		}
		w.WriteHeader(status)
		_, _ = w.Write(body) // cannot fail in memory
	})}
}

// callPeer sends a GET request for a path and query to the admin server of another node, over the peer connection.
func (n *Node) callPeer(ctx context.Context, to api.NodeID, target string) (status int, body []byte, err error) {
	t := n.Transport()
	if t == nil {
		return 0, nil, errors.New("this node has no peer address, so it cannot forward the request to another node")
	}
	response, err := api.Await(ctx, func(done func([]byte, error)) api.Pending {
		return t.Start(to, append([]byte{PeerRequestTag}, target...), done, nil)
	})
	switch {
	case err != nil && ctx.Err() != nil:
		return 0, nil, api.Errorf("node %d did not answer in time", to)
	case err != nil:
		return 0, nil, err
	case len(response) < 2:
		return 0, nil, fmt.Errorf("node %d sent a malformed response", to)
	}
	return int(binary.LittleEndian.Uint16(response)), response[2:], nil
}

// ServePeer serves a call of another node. request is the payload after PeerRequestTag.
func (s *Server) ServePeer(ctx context.Context, request []byte) ([]byte, error) {
	r := relayedRequest(ctx, string(request))
	if !s.isRelayed(r.URL.Path) {
		return nil, fmt.Errorf("the admin path %s cannot be requested through another node; "+
			"send the request directly to the node's admin address", strconv.QuoteToASCII(r.URL.Path))
	}
	response, err := adminapi.HandlerTransport(s.mux.ServeHTTP).RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return append(binary.LittleEndian.AppendUint16(nil, uint16(response.StatusCode)), body...), err
}

// relayedRequest builds a GET request that has no HTTP connection. An invalid target gives an empty path.
func relayedRequest(ctx context.Context, target string) *http.Request {
	u, err := url.Parse(target)
	if err != nil {
		u = new(url.URL)
	}
	r := &http.Request{Method: http.MethodGet, URL: u, Header: http.Header{}, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}
	return r.WithContext(context.WithValue(ctx, adminConnKey{}, nil))
}
