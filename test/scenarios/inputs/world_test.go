package inputs

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/delivery/push/sms"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// params are the parameters of a request, by their names.
type params map[string]string

func parse(words string) params {
	p := make(params)
	for word := range strings.FieldsSeq(words) {
		name, value, _ := strings.Cut(word, "=")
		p[name] = value
	}
	return p
}

// world is one node, with the endpoints of its subscriptions. Many workloads run in it at the same time.
type world struct {
	t           *testing.T
	ctx         context.Context
	cluster     *nodetest.Cluster
	c, tcp      *client.Client
	aws         awsclient.Client
	http, https string // URLs, to which an endpoint appends its number
	ca          string // of https
	objects     atomic.Int32
	endpoints   sync.Map // of *endpoint, by number
}

func newWorld(t *testing.T) *world {
	w := &world{t: t}
	w.http = nodetest.NewHTTPServer(t, w).URL
	l, err := nodetest.Listen("127.0.0.1:0")
	require.NoError(t, err)
	secure := &httptest.Server{Listener: l, Config: &http.Server{Handler: w, ErrorLog: log.New(io.Discard, "", 0)}}
	secure.StartTLS()
	t.Cleanup(secure.Close)
	w.https = secure.URL
	w.ca = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}))
	w.cluster = nodetest.Start(t, 1, nodetest.AllowLoopback, nodetest.Quiet, func(o *node.Options) {
		o.SMS, o.PushPerHost = sms.Gateway{URL: w.http + "/{to}", Body: "{text}", ContentType: "text/plain"}, 10_000
	})
	w.c, w.tcp, w.aws = w.cluster.CMQ(1), w.cluster.CMQ(1, client.WithTCP()), w.cluster.AWS(1)
	w.ctx = t.Context()
	return w
}

// ServeHTTP passes a push to the endpoint whose number is the path.
func (w *world) ServeHTTP(response http.ResponseWriter, r *http.Request) {
	if e, found := w.endpoints.Load(strings.TrimLeft(r.URL.Path, "/+")); found {
		e.(*endpoint).ServeHTTP(response, r)
	}
}

// trial is one run of a workload. Its number makes the names of its objects unique.
type trial struct {
	*world
	number string
	start  time.Time
	seen   strings.Builder
}

func (w *world) newTrial() *trial {
	return &trial{world: w, number: fmt.Sprint(15550000000 + int64(w.objects.Add(1))), start: time.Now()}
}

// name returns the name of one of the trial's objects.
func (r *trial) name(role string) string { return role + r.number }

// call sends a request. A value may have $http, $https, $ca, $phone, or the role of an object after a $.
func (r *trial) call(action string, p params, words string) error {
	values := map[string]string{
		"http": r.http + "/" + r.number, "https": r.https + "/" + r.number, "ca": r.ca, "phone": "+" + r.number,
	}
	all := parse(words)
	maps.Copy(all, p)
	var list []client.Param
	for _, name := range slices.Sorted(maps.Keys(all)) {
		value := os.Expand(all[name], func(word string) string {
			if values[word] != "" {
				return values[word]
			}
			return r.name(word)
		})
		list = append(list, client.Param{Name: name, Value: value})
	}
	err := r.c.Call(r.ctx, action, list, nil)
	if refusal, is := errors.AsType[*client.Error](err); err != nil && (!is || refusal.Code != 4000) {
		r.t.Errorf("%s %v: %v", action, all, err)
	}
	return err
}

func (r *trial) must(action, words string) { assert.NoError(r.t, r.call(action, nil, words), action) }

// note adds an observation.
func (r *trial) note(values ...any) { fmt.Fprintln(&r.seen, values...) }

// outcome returns an error without the parts that differ between trials.
func outcome(err error) any {
	if refusal, is := errors.AsType[*client.Error](err); is {
		return refusal.Module
	}
	return err
}
