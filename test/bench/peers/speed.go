package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// Results may enter the manual only with at least these settings, which are also the defaults.
const (
	minPublishedDur  = 20 * time.Second
	minPublishedReps = 3
)

// speed is "bench speed", which scripts/speed.sh calls.
type speed struct {
	dur      time.Duration
	dir      string              // of the results, which all have this dur
	clusters map[string]*cluster // by the system's name
	versions map[string]string
	outcomes []outcome
}

// job is a run that is planned.
type job struct {
	system system
	row    row
	rep    int
}

func (j job) String() string { return fmt.Sprintf("%s.%s.%d", j.system.name, j.row.name, j.rep) }

func speedMain(args []string) {
	debug.SetGCPercent(generatorGCPercent)
	s := speed{clusters: map[string]*cluster{}, versions: map[string]string{}}
	fs := flag.NewFlagSet("speed", flag.ExitOnError)
	fs.DurationVar(&s.dur, "dur", minPublishedDur, "measured time of a run")
	systemNames := fs.String("systems", "", "names of systems (default: "+manualSystems+")")
	rowNames := fs.String("rows", "", "names of rows or their groups (default: "+manualRows+")")
	reps := fs.Int("reps", minPublishedReps, "runs of each system in each row")
	list := fs.Bool("list", false, "only print the systems that must be installed")
	scripts := fs.String("scripts", "", "folder of the launch scripts")
	clusters := fs.String("clusters", "", "folder in which the scripts keep the clusters")
	results := fs.String("results", "", "folder of the results")
	docs := fs.String("docs", "", "folder of the manual")
	fs.Parse(args)
	if s.dur < time.Second || *reps < 1 {
		fatal("DUR must be at least 1s, and REPS at least 1")
	}
	jobs, err := plan(cmp.Or(*systemNames, manualSystems), cmp.Or(*rowNames, manualRows), *reps)
	check(err)
	for _, j := range jobs {
		s.clusters[j.system.name] = &cluster{system: j.system, scripts: *scripts, dir: filepath.Join(*clusters, j.system.name)}
	}
	if *list {
		for name := range s.clusters {
			fmt.Println(name)
		}
		return
	}
	s.dir = filepath.Join(*results, fmt.Sprint(s.dur.Seconds(), "s"))
	check(s.load())
	failures := s.runAll(slices.DeleteFunc(jobs, s.isDone))
	s.print(os.Stdout)
	check(errors.Join(failures, s.report(*docs)))
}

// plan lets the variants of cmq and naive take turns in each row, because they differ by less than the machine's speed
// drifts. Each rival does all its runs together, so that it has to warm up only once. One rival follows each of cmq's
// repetitions, which spreads those over the whole time.
func plan(systemNames, rowNames string, reps int) (jobs []job, err error) {
	systems, systemsErr := selectSystems(systemNames)
	rows, err := selectRows(rowNames)
	if err := errors.Join(systemsErr, err); err != nil {
		return nil, err
	}
	add := func(s system, r row, rep int) {
		if r.covers(s.name) && rep <= r.runs(reps) {
			jobs = append(jobs, job{s, r, rep})
		}
	}
	own := slices.DeleteFunc(slices.Clone(systems), system.isRival)
	others := slices.DeleteFunc(systems, func(s system) bool { return !s.isRival() })
	for turn := range max(reps, len(others)) {
		for _, r := range rows {
			for _, s := range own {
				add(s, r, turn+1)
			}
		}
		slices.Reverse(own)
		if turn < len(others) {
			for _, r := range rows {
				for rep := range reps {
					add(others[turn], r, rep+1)
				}
			}
		}
	}
	if len(jobs) == 0 {
		return nil, fmt.Errorf("none of the systems %q runs one of the rows %q; see README.md", systemNames, rowNames)
	}
	return jobs, nil
}

// jvmWarmUp returns the time of each of the three runs that warm up a JVM. Only a trial gets less than a minute.
func (s *speed) jvmWarmUp() time.Duration {
	if s.dur < minPublishedDur {
		return s.dur
	}
	return time.Minute
}

func (s *speed) resultsFile() string { return filepath.Join(s.dir, "results.jsonl") }

// load reads the versions of the selected systems, and the earlier results of this machine.
func (s *speed) load() error {
	all, err := readJSON[outcome](s.resultsFile())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, o := range all {
		s.versions[o.System] = o.Version // a system that is not selected keeps its latest results
	}
	for name, c := range s.clusters {
		version, err := c.command("version").Output()
		if err != nil {
			return fmt.Errorf("%s version: %w", c.script, err)
		}
		s.versions[name] = strings.TrimSpace(string(version))
	}
	here := thisMachine()
	s.outcomes = slices.DeleteFunc(all, func(o outcome) bool { return o.Version != s.versions[o.System] || o.Machine != here })
	return os.MkdirAll(s.dir, 0o755)
}

func (s *speed) isDone(j job) bool {
	return slices.ContainsFunc(s.outcomes, func(o outcome) bool {
		return o.System == j.system.name && o.Row == j.row.name && o.Rep == j.rep
	})
}

// runAll continues after a failed run, with a new cluster. It gives up a system that does not start.
func (s *speed) runAll(jobs []job) (failures error) {
	for len(jobs) > 0 {
		j, c := jobs[0], s.clusters[jobs[0].system.name]
		progress("%v begins; %d left", j, len(jobs))
		jobs = jobs[1:]
		logs := filepath.Join(s.dir, j.String())
		check(os.MkdirAll(logs, 0o755))
		var err error
		if c.clients == nil {
			err = c.start(s.jvmWarmUp())
		}
		if err == nil {
			err = s.measure(c, j, logs)
		} else {
			jobs = slices.DeleteFunc(jobs, func(later job) bool { return later.system == j.system })
		}
		check(c.saveLogs(logs))
		if err != nil {
			err = fmt.Errorf("%v failed: %w; the logs are in %s", j, err, logs)
			progress("%v", err)
			failures = errors.Join(failures, err)
		}
		keepsCluster := j.system.isRival() && len(jobs) > 0 && jobs[0].system == j.system
		if err != nil || !keepsCluster {
			check(c.stop())
		}
	}
	return failures
}

func (s *speed) measure(c *cluster, j job, logs string) (err error) {
	if s.dur >= minPublishedDur && !awaitQuiet(20*time.Second) {
		progress("warning: the machine is not idle before %v", j)
	}
	r := c.newRun(j.row.workload, min(fullWarmUp, s.dur), s.dur)
	r.outcome = outcome{System: c.name, Row: j.row.name, Rep: j.rep, Version: s.versions[c.name], Machine: thisMachine()}
	if j.row.name == newTopicRow {
		r.dur = min(r.dur, newTopicDur)
	}
	if j.row.name == longRow {
		r.dur *= longFactor
		err = c.executeBesideSyncs(r, filepath.Join(logs, "timeline.txt"))
	} else {
		err = r.execute()
	}
	if err != nil {
		return err
	}
	progress("%v: %v", j, r.outcome)
	s.outcomes = append(s.outcomes, r.outcome)
	return appendJSON(s.resultsFile(), r.outcome)
}

// print shows all sections that have results, with the last release, and then the goals.
func (s *speed) print(out io.Writer) {
	show := func(write func(*draft) string) {
		d := &draft{outcomes: s.outcomes, dur: s.dur}
		text := write(d)
		if len(d.used) > 0 {
			fmt.Fprintf(out, "\n%s", text)
		}
	}
	for _, section := range sections {
		show(section.write)
	}
	show((*draft).goals)
}

// report writes the complete sections into the manual.
func (s *speed) report(docs string) error {
	file := filepath.Join(docs, "speed.md")
	before, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	page := string(before)
	for _, section := range sections {
		d := &draft{outcomes: s.outcomes, dur: s.dur, forManual: true}
		text := section.write(d)
		if len(d.used) == 0 {
			continue
		}
		chartDir := s.dir
		if d.incomplete || s.dur < minPublishedDur {
			progress("the manual keeps its section %q, which needs all its runs with REPS=%d and DUR=%v or more",
				section.name, minPublishedReps, minPublishedDur)
		} else {
			chartDir = docs
			page, err = replaceSection(page, section.name, text)
		}
		if err == nil && d.chart != "" {
			err = os.WriteFile(filepath.Join(chartDir, chartFile), []byte(d.chart), 0o644)
		}
		if err != nil {
			return err
		}
	}
	if page == string(before) {
		return nil
	}
	return os.WriteFile(file, []byte(page), 0o644)
}

func replaceSection(page, name, text string) (string, error) {
	begin, end := "<!-- begin "+name+" -->\n", "<!-- end "+name+" -->\n"
	head, rest, _ := strings.Cut(page, begin)
	_, tail, found := strings.Cut(rest, end)
	if !found {
		return "", fmt.Errorf("speed.md needs the line %q, and later %q", begin, end)
	}
	return head + begin + "\n" + text + "\n" + end + tail, nil
}

func progress(format string, args ...any) {
	fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}
