//go:build integration

package examples

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/test/support/subprocess"
)

const databaseModule = "../../examples/database"

var buildShop = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-C", databaseModule, "-buildvcs=false", "-ldflags=-s -w",
		"-o", filepath.Join(programs, "database"), ".").CombinedOutput()
})

// shop runs examples/database, always with the same database and names.
type shop struct {
	t    *testing.T
	env  []string
	args []string
}

func newShop(t *testing.T, env []string, args ...string) *shop {
	out, err := buildShop()
	require.NoError(t, err, "%s", out)
	return &shop{t, env, args}
}

func (s *shop) command(orders int, args ...string) *exec.Cmd {
	p := program(s.t, filepath.Join(programs, "database"), s.env)
	p.Args = append(append(append(p.Args, s.args...), "-orders", strconv.Itoa(orders)), args...)
	return p
}

var lastStep = regexp.MustCompile(`(?s).*step \d+: ([a-z ]+)\n`)

// run returns the step after which the program was killed, or "" if it has finished. With killAfter 0, it finishes.
func (s *shop) run(orders, killAfter int) string {
	p := s.command(orders, "-kill-after", strconv.Itoa(killAfter))
	var output bytes.Buffer
	p.Stdout = &output
	p.Stderr = &output
	require.NoError(s.t, subprocess.Start(p))
	hung := time.AfterFunc(3*time.Minute, func() { p.Process.Signal(syscall.SIGQUIT) })
	err := p.Wait()
	out := output.Bytes()
	require.True(s.t, hung.Stop(), "the program does not finish: %s", out)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && !exit.Exited() {
		require.Regexp(s.t, lastStep, string(out))
		return string(lastStep.FindSubmatch(out)[1])
	}
	require.NoError(s.t, err, "%s", out)
	return ""
}

// payment is the body of the example's messages.
type payment struct {
	Order    int
	Merchant string
}

// paidOrders returns the orders up to n that the example does not decline.
func paidOrders(n int) (orders []int) {
	for order := 1; order <= n; order++ {
		if order%5 != 0 {
			orders = append(orders, order)
		}
	}
	return orders
}

var stepsOfWays = map[string][]string{
	"outbox": {"payment inserted", "message inserted", "database committed", "published", "message deleted"},
	"prepared": {
		"prepared", "outcome inserted", "payment inserted", "database committed", "confirmed", "checked", "received",
		"published", "message deleted",
	},
}

// Each step of six orders, of which one is declined, ends one run. The run that recovers is killed too.
func TestPaymentsArriveOnceAfterAKillAtEveryStep(t *testing.T) {
	t.Parallel()
	const orders = 6
	forEachDatabase(t, func(t *testing.T, newDatabase func() []string) {
		for way, steps := range stepsOfWays {
			srv, killed := cmqtest.Start(t), map[string]bool{}
			for n := 1; ; n++ {
				name := fmt.Sprint("shop", n)
				s := newShop(t, srv.Env(), append(newDatabase(), "-way", way, "-name", name)...)
				step := s.run(orders, n)
				srv.Advance(10 * time.Minute) // beyond locks, queries and the default deduplication window
				s.run(orders, 1+n%3)
				srv.Advance(10 * time.Minute)
				s.run(orders, 0)
				srv.Advance(0)
				require.ElementsMatch(t, paidOrders(orders), ordersIn(t, srv.Client().Queue(name+"-ledger")),
					"%s, killed after step %d: %s", way, n, step)
				if step == "" {
					break
				}
				killed[step] = true
			}
			for _, step := range steps {
				require.True(t, killed[step], "%s was never killed after the step %q", way, step)
			}
		}
	})
}

func TestPaymentsArriveAfterAllQueriesWentUnanswered(t *testing.T) {
	t.Parallel()
	srv := cmqtest.Start(t)
	s := newShop(t, srv.Env(), "-way", "prepared", "-sqlite", filepath.Join(t.TempDir(), "shop.db"))
	require.Equal(t, "database committed", s.run(1, 4))
	silent := srv.NewClient(client.WithTCP()).Queue("shop-paid") // it is asked, and has no checker
	_, err := silent.SendPrepared(t.Context(), `{"order":2}`, 0)
	require.NoError(t, err)
	srv.Advance(10 * time.Minute)
	s.run(1, 0)
	srv.Advance(0)
	require.Equal(t, []int{1}, ordersIn(t, srv.Client().Queue("shop-ledger")))
}

// ordersIn receives all messages of a queue.
func ordersIn(t *testing.T, q *client.Queue) (orders []int) {
	for {
		messages, err := q.BatchReceive(t.Context(), client.MaxBatch, 0)
		if errors.Is(err, client.ErrNoMessage) {
			return orders
		}
		require.NoError(t, err)
		for _, m := range messages {
			var p payment
			require.NoError(t, json.Unmarshal([]byte(m.Body), &p))
			orders = append(orders, p.Order)
		}
	}
}

// The example's own tests are in its module.
func TestPaymentsCheckerAgreesWithSlowTransactions(t *testing.T) {
	t.Parallel()
	out, err := buildShop() // first, so that the drivers are compiled once
	require.NoError(t, err, "%s", out)
	forEachDatabase(t, func(t *testing.T, newDatabase func() []string) {
		args := []string{"test", "-C", databaseModule, "-vet=off", "-count=1", "."}
		if database := newDatabase(); database[0] == "-postgres" {
			args = append(args, database...)
		}
		out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	})
}
