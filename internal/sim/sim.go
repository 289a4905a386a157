package sim

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"runtime/debug"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/internal/store"
)

// Mode selects what a run must show at its end.
type Mode string

// The modes.
const (
	// Safety heals all faults, drains every queue and checks the whole history.
	Safety Mode = "safety"
	// Liveness heals only a majority of the nodes, which must then serve within a few seconds. Faults that always heal would hide
	// states in which the cluster is stuck.
	Liveness Mode = "liveness"
)

// Config says what to simulate. The zero value of a field means its default.
type Config struct {
	Seed    uint64
	Steps   int       // events per site until the faults end; default DefaultSteps
	Nodes   int       // per site; default 3
	Sites   bool      // simulate two linked sites
	Encrypt bool      // encrypt the disks, change their keys, and check that no key and nonce repeat
	Erase   bool      // the nodes have a deadline for deleted data
	Mode    Mode      // default Safety
	Faults  []string  // the allowed faults, each enabled in about half of the seeds; nil means all
	Trace   io.Writer // receives a readable trace of the events
	Verbose bool      // the trace also shows every message between nodes and the replicas' debug logs
	History io.Writer // receives the history as JSON lines
}

// DefaultSteps corresponds to about 20 simulated seconds.
const DefaultSteps = 15_000

// maxSettleFactor limits the number of events after the faults, as a multiple of the number before. A normal run has a factor of
// about one. A run with many times more is in a loop.
const maxSettleFactor = 40

// Result is the outcome of one seed.
type Result struct {
	Seed       uint64         `json:"seed"`
	Violations []string       `json:"violations,omitempty"`
	Vacuous    []string       `json:"vacuous,omitempty"` // why this run proves little
	Hash       uint64         `json:"hash"`              // of all events of the run
	Events     int            `json:"events"`
	Simulated  time.Duration  `json:"simulated"`
	OK         int            `json:"ok"`
	Fail       int            `json:"fail"`
	Info       int            `json:"info"`
	Faults     map[string]int `json:"faults"` // how often each fault was injected
	Hits       map[string]int `json:"hits"`   // how often other notable events happened, by name
	Messages   int            `json:"messages"`
	Deliveries int            `json:"deliveries"`
	Exemptions map[string]int `json:"exemptions"` // how often a rule was not applied, by reason
}

// phase is the stage that a run has reached.
type phase int

const (
	starting phase = iota
	loading        // clients and faults are active
	settling       // the faults are healed, clients stop, and locks and delays expire
	draining
	finished
)

// world is the whole state of one run: the sites with their nodes, the network, the clients, the faults and the oracle.
type world struct {
	cfg        Config
	knobs      knobs
	eventQueue eventQueue
	now        time.Duration // true time since the start of the run
	offTime    time.Duration // total time for which the fault "off" has switched the cluster off; only wall clocks include it

	wallClocksWrong bool // the wall clock of some node has differed from true time

	phase       phase
	events      int
	trace       *tracer
	logger      *slog.Logger
	encryption  *diskEncryption // nil without Config.Encrypt
	sites       []*site
	allSites    []*site // the current sites and the sites that they have replaced
	nodes       []*node // of all sites
	net         *network
	oracle      *oracle
	history     check.History
	queues      []*queue
	topics      []*topic
	fanOut      *topic   // see fan_out.go; nil in most seeds
	sharing     *sharing // nil without fanOut
	movers      movers
	jobRunners  jobRunners
	faults      []*fault
	stats       stats
	lost        map[store.Ref]bool // messages that a test has destroyed on every replica
	memberships map[api.SetID]*membership
	topicOf     map[api.ShardID]*topic // the topic of every current or former subscription

	longPausers map[*queue]*longPauser // nil in the world of a restored backup

	metadata  *metadata // of the first site
	pair      *sitePair // nil if there is one site
	ambush    ambush
	backup    *backupRun // nil if the run makes no backup
	placement *placement // nil if every node has a replica of each set

	clusterIDs       stream // draws the ids of new clusters
	replies          stream // decides which replies are lost
	lostReplyPercent int
	headers          map[string]string    // the headers of each message, by its body
	imported         map[string]time.Time // by body: ImportedSource.Sent of the imported dead letters
	levelClient      *client              // sends the feature level to the sets; nil in the world of a restored backup
	hasLevel         map[api.SetID]bool   // the sets that have acknowledged a feature level
	restored         bool                 // this world was restored from a backup
	violations       []string
	limit            time.Duration // the run must have ended by this time
	ended            time.Duration // when the faults ended
	repairDeadline   time.Duration // all damage must be repaired by this time
}

// stats counts faults, exemptions and other notable events. The names appear in the output of "cmq sim", and some of them keep older
// terms: "image" for snapshot, "family" for placement unit, "twin" for mirror, "shipment" for replication request and "line" for
// report entry.
type stats struct{ faults, hits, exemptions map[string]int }

func (s *stats) hit(name string) { s.hits[name]++ }

// exempt returns applies, and counts the exemption if it is true. Where a rule can be evaluated, call it only after the
// rule has failed, so that the count says how many violations the exemption has hidden.
func (w *world) exempt(applies bool, reason string) bool {
	if applies {
		w.stats.exemptions[reason]++
	}
	return applies
}

// Run simulates one seed. Only one simulation may run in a process at a time.
func Run(cfg Config) *Result {
	defer replaceCryptoRand(cfg.Seed)()
	w := newWorld(cfg)
	w.run()
	return w.result()
}

func (c Config) withDefaults() Config {
	c.Steps = cmp.Or(c.Steps, DefaultSteps)
	c.Nodes = cmp.Or(c.Nodes, 3)
	c.Mode = cmp.Or(c.Mode, Safety)
	return c
}

func newWorld(cfg Config) *world {
	cfg = cfg.withDefaults()
	w := &world{
		cfg: cfg, trace: newTracer(cfg.Trace), headers: make(map[string]string), imported: make(map[string]time.Time),
		replies: newStream(cfg.Seed, "replies"), clusterIDs: newStream(cfg.Seed, "founders"),
		stats: stats{faults: map[string]int{}, hits: map[string]int{}, exemptions: map[string]int{}},
		lost:  map[store.Ref]bool{}, memberships: map[api.SetID]*membership{}, topicOf: map[api.ShardID]*topic{},
	}
	w.logger = w.newLogger()
	if cfg.Encrypt {
		w.encryption = &diskEncryption{rng: newStream(cfg.Seed, "encryption")}
	}
	w.jobRunners = jobRunners{w: w, active: map[moverKey]bool{}}
	w.movers = movers{w: w, active: map[moverKey]bool{}, offers: map[offerBatchKey][]*offer{}}
	w.knobs = newKnobs(cfg)
	w.net = newNetwork(w)
	w.metadata = w.addSite().metadata
	if cfg.Sites {
		w.addSite()
		w.pair = newSitePair(w)
	}
	w.oracle = newOracle(w)
	if cfg.Nodes > replicationFactor {
		w.placement = newPlacement(w)
	}
	return w
}

// node returns the node with the given id, or nil.
func (w *world) node(id api.NodeID) *node {
	if id == 0 || int(id) > len(w.nodes) {
		return nil
	}
	return w.nodes[id-1]
}

// after schedules an event that belongs to no node's process.
func (w *world) after(d time.Duration, f func()) { w.eventQueue.push(w.now+d, f) }

// loseReply decides whether a reply to a client is lost.
func (w *world) loseReply() bool {
	if w.lostReplyPercent > 0 && w.replies.chance(w.lostReplyPercent) {
		w.stats.hit("lost replies")
		return true
	}
	return false
}

// maxViolations keeps the report of a failed run readable.
const maxViolations = 20

func (w *world) violation(rule, format string, args ...any) {
	text := rule + ": " + fmt.Sprintf(format, args...)
	w.trace.logf(w.now, "VIOLATION %s", text)
	if len(w.violations) < maxViolations {
		w.violations = append(w.violations, text)
	}
}

// run runs the simulation until it finishes or finds a violation, and then checks the history. A panic counts as a violation.
func (w *world) run() {
	defer func() {
		if p := recover(); p != nil {
			w.violation("panic", "%v\n%s", p, shortStack())
		}
	}()
	if w.knobs.firstVoter != 0 {
		w.trace.logf(0, "the sets began on node %d alone", w.knobs.firstVoter)
	}
	w.begin()
	w.loop()
	if w.backup != nil {
		w.backup.stop()
	}
	for _, n := range w.nodes {
		n.endCoroutines()
	}
	if len(w.violations) == 0 {
		w.checkHistory()
	}
}

// loop runs events until the run finishes or finds a violation.
func (w *world) loop() {
	for w.phase != finished && len(w.violations) == 0 {
		it, ok := w.eventQueue.pop()
		if !ok {
			w.violation("liveness", "nothing happens any more")
			return
		}
		w.now = it.at
		w.events++
		it.run()
		if w.phase == loading && w.events >= w.cfg.Steps*len(w.sites) {
			w.endOfFaults()
		}
		if w.events == (1+maxSettleFactor)*w.cfg.Steps*len(w.sites) {
			w.violation("liveness", "%d events since the faults ended at %v: something goes in circles: %s", maxSettleFactor*w.cfg.Steps*len(w.sites), w.ended, w.describeBlockers())
		}
		if w.phase > loading && w.now > w.limit {
			w.violation("liveness", "the end was not reached by %v, long after the faults: %s", w.limit, w.describeBlockers())
		}
	}
}

// checkHistory removes the operations that forced failovers have undone. In safety mode it then runs the checker on the history, and
// checks the backup.
func (w *world) checkHistory() {
	if w.operations() != nil { // this workload's invariants were checked before the run could end
		return
	}
	if w.pair != nil {
		w.pair.removeTails()
	}
	if w.cfg.Mode == Safety {
		report := check.Check(&w.history)
		sum(w.stats.exemptions, report.Exemptions)
		for _, v := range report.Violations {
			w.violation(v.Rule, "%s", v.Text)
		}
		w.checkBackup()
	}
}

// shortStack returns the frames of a panic's stack that belong to this program.
func shortStack() string {
	lines := strings.Split(string(debug.Stack()), "\n")
	var keep []string
	for i := 0; i+1 < len(lines); i++ {
		if strings.HasPrefix(lines[i+1], "\t") && strings.Contains(lines[i+1], "/internal/") && !strings.Contains(lines[i], "sim.(*world).run") {
			keep = append(keep, "  "+lines[i]+" "+strings.TrimSpace(lines[i+1]))
		}
		if len(keep) == 12 {
			break
		}
	}
	return strings.Join(keep, "\n")
}

func (w *world) result() *Result {
	if w.cfg.History != nil {
		if err := w.history.Write(w.cfg.History); err != nil {
			w.violation("simulator", "the history cannot be written: %v", err)
		}
	}
	w.checkEncryption()
	r := &Result{
		Seed: w.cfg.Seed, Violations: w.violations, Hash: w.trace.hash, Events: w.events, Simulated: w.now,
		Faults: w.stats.faults, Hits: w.stats.hits, Exemptions: w.stats.exemptions,
	}
	for _, op := range w.history.Ops {
		if op.Kind == check.Deliver { // an endpoint's record is not an operation on the cluster
			continue
		}
		switch op.Outcome {
		case check.OK:
			r.OK++
		case check.Fail:
			r.Fail++
		default:
			r.Info++
		}
		r.Messages += len(op.IDs)
		r.Deliveries += len(op.Messages)
	}
	if ops := r.OK + r.Fail + r.Info; r.OK*100 < ops*60 && w.cfg.Mode == Safety {
		r.Vacuous = append(r.Vacuous, "less than 60 % of the operations confirmed")
	}
	for _, f := range w.faults {
		if w.stats.faults[f.name] == 0 {
			r.Vacuous = append(r.Vacuous, "fault never struck: "+f.name)
		}
	}
	return r
}

// Replay returns the command line that repeats the run.
func (c Config) Replay() string {
	c = c.withDefaults()
	s := fmt.Sprintf("cmq sim --seed %#x --mode %s --steps %d --nodes %d", c.Seed, c.Mode, c.Steps, c.Nodes)
	if c.Sites {
		s += " --sites"
	}
	if c.Encrypt {
		s += " --encrypt"
	}
	if c.Erase {
		s += " --erase"
	}
	if c.Faults != nil {
		list := strings.Join(c.Faults, ",")
		list = cmp.Or(list, "none")
		s += " --faults " + list
	}
	return s
}

func sprint(a ...any) string { return fmt.Sprint(a...) }
