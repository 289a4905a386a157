package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type stepFunc func() error

func (f stepFunc) run(context.Context, *runner) error { return f() }

// fakeCheck is a release check of the rows a, b and c.
type fakeCheck struct {
	releaseCheck
	t    *testing.T
	head string // the present commit
	ran  string // the names of the rows that ran
}

func newFakeCheck(t *testing.T) *fakeCheck {
	f := &fakeCheck{t: t, head: "first"}
	f.dir = t.TempDir()
	f.commit = func() (string, error) { return f.head, nil }
	for _, name := range []string{"a", "b", "c"} {
		note := stepFunc(func() error { f.ran += name; return nil })
		f.rows = append(f.rows, soakTest{name: name, minutes: 2, defaults: []string{"SIZE=9"}, steps: []step{note}})
	}
	return f
}

// extendB adds steps to row b, until undo is called.
func (f *fakeCheck) extendB(steps ...step) (undo func()) {
	before := f.rows[1].steps
	f.rows[1].steps = append(before, steps...)
	return func() { f.rows[1].steps = before }
}

// expect runs the check, compares the rows that ran and the error, and returns the output.
func (f *fakeCheck) expect(ctx context.Context, ran, problem string, only ...string) string {
	f.t.Helper()
	var out strings.Builder
	f.ran, f.out = "", &out
	err := f.run(ctx, only)
	if problem == "" {
		require.NoError(f.t, err)
	} else {
		require.ErrorContains(f.t, err, problem)
	}
	require.Equal(f.t, ran, f.ran)
	return out.String()
}

func (f *fakeCheck) result(name string) string { return filepath.Join(f.dir, name) }

func TestCheckContinuesAfterAnInterruption(t *testing.T) {
	f := newFakeCheck(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	undo := f.extendB(stepFunc(func() error { interrupt(); return nil })) // a program may exit with 0 at Ctrl-C
	require.Regexp(t, `\na +passed .*\nb +NOT RUN +- +2m +- +0\nc +NOT RUN`, f.expect(ctx, "ab", "interrupted"))
	undo()
	f.expect(t.Context(), "bc", "")
	require.Contains(t, f.expect(t.Context(), "", ""), "All 3 rows have passed.")
}

func TestFailureStopsNothingAndStaysVisible(t *testing.T) {
	f := newFakeCheck(t)
	undo := f.extendB(command{os.Args[0], "child", "fail"}, command{os.Args[0], "child", "print", "next step"})
	require.Regexp(t, `\nb +FAILED .*b-1.log\nc +passed`, f.expect(t.Context(), "abc", "only 2 of 3 rows"))
	undo()
	require.Regexp(t, `\nb +passed .* 1, see .*b-1.log\n`, f.expect(t.Context(), "b", ""))
	log, err := os.ReadFile(f.result("b-1.log"))
	require.NoError(t, err)
	require.Regexp(t, `(?s)\nnext step\n.*exit status 3`, string(log))
}

func TestLaterRowsRunBesideARowThatWaits(t *testing.T) {
	f := newFakeCheck(t)
	lastRan := make(chan struct{})
	f.rows[0].waits = true
	f.rows[0].steps = []step{stepFunc(func() error { <-lastRan; return errors.New("a late failure") })}
	f.rows[2].steps = append(f.rows[2].steps, stepFunc(func() error { close(lastRan); return nil }))
	require.Regexp(t, `(?s)\na +FAILED .*\nc +passed .*\ntotal +4m `, f.expect(t.Context(), "bc", "only 2 of 3 rows"))
	f.rows[0].minutes = 9
	require.Equal(t, 9, plannedMinutes(f.rows))
}

func TestRowThatCannotRunIsNoPass(t *testing.T) {
	f := newFakeCheck(t)
	f.rows[1].needs.programs = []program{{name: "/missing", source: "its makers"}}
	require.Regexp(t, `(?s)Get it from its makers\na started.*\nb +CANNOT RUN`, f.expect(t.Context(), "ac", "only 2 of 3"))
	f.expect(t.Context(), "", "only 2 of 3")
	f.rows[1].needs = needs{}
	f.expect(t.Context(), "b", "")
}

func TestResultNamesItsCommitAndSurvivesAFix(t *testing.T) {
	f := newFakeCheck(t)
	undo := f.extendB(stepFunc(func() error { return errors.New("a bug") }))
	require.Regexp(t, `\nb +FAILED +first +2m `, f.expect(t.Context(), "abc", "only 2 of 3"))
	undo()
	f.head = "fixed"
	require.Regexp(t, `(?s)\na +passed +first .*\nb +passed +fixed .*\ntotal +6m .*\n2 of them ran on another commit`,
		f.expect(t.Context(), "b", ""))
}

func TestNamedRowRunsAgainAndItsEarlierPassEnds(t *testing.T) {
	f := newFakeCheck(t)
	f.expect(t.Context(), "abc", "")
	f.head = "later"
	require.Regexp(t, `\nb +passed +later `, f.expect(t.Context(), "b", "", "b"))
	f.rows[1].needs.programs = []program{{name: "/missing"}}
	require.Regexp(t, `\nb +CANNOT RUN`, f.expect(t.Context(), "", "only 2 of 3", "b"))
	f.expect(t.Context(), "", "only 2 of 3")
}

func TestCommitDuringARowIsShown(t *testing.T) {
	f := newFakeCheck(t)
	f.extendB(stepFunc(func() error { f.head = "second"; return nil }))
	require.Regexp(t, `\nb +passed +first, then second .*\nc +passed +second `, f.expect(t.Context(), "abc", ""))
}

func TestUncommittedChangesAreNamed(t *testing.T) {
	const clean = "# branch.oid 0123456789abcdef0123456789abcdef01234567\n# branch.head main\n"
	require.Equal(t, "01234567", commitOf(clean))
	require.Equal(t, "01234567 with uncommitted changes", commitOf(clean+"? new.go\n"))
}

func TestSelectedRowsAreNotTheWholeCheck(t *testing.T) {
	f := newFakeCheck(t)
	f.expect(t.Context(), "", `no row "d"; the rows are a, b, c`, "a", "d")
	f.expect(t.Context(), "ac", "only 2 of 3", "c", "a")
	f.expect(t.Context(), "b", "", "b")
}

func TestCheckRefusesOtherSizesAndPrograms(t *testing.T) {
	f := newFakeCheck(t)
	f.environ = []string{"CMQ_LOGS=/logs", "TIME_LIMIT=3h", "SIZE=1", "CMQ_BIN=/old/cmq"}
	f.expect(t.Context(), "", "unset SIZE CMQ_BIN,")
	f.environ = f.environ[:2]
	f.expect(t.Context(), "abc", "")
}

func TestDamagedRecordIsNoPass(t *testing.T) {
	f := newFakeCheck(t)
	f.expect(t.Context(), "abc", "")
	require.NoError(t, os.Truncate(f.result("b.json"), 0))
	f.expect(t.Context(), "", "delete it to run the row again")
}

func TestOneCheckRunsAtATime(t *testing.T) {
	f := newFakeCheck(t)
	f.extendB(stepFunc(func() error {
		require.ErrorContains(t, f.run(t.Context(), []string{"c"}), "the other release check")
		return nil
	}))
	f.expect(t.Context(), "abc", "")
}
