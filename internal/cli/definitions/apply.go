package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/sentence"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
)

// stepView is the JSON form of a step. Each step is printed on its own line.
type stepView struct {
	Action  string       `json:"action"`
	Kind    string       `json:"kind"`
	Topic   string       `json:"topic,omitempty"`
	Name    string       `json:"name"`
	Changes []difference `json:"changes,omitempty"`
	Done    bool         `json:"done"`
	Error   string       `json:"error,omitempty"`

	// The preview of a step that deletes messages has one of these fields.
	Messages        *messageCount `json:"messages,omitempty"`
	MessagesUnknown string        `json:"messagesUnknown,omitempty"` // the reason
}

func (s *planStep) view(done bool, problem string) stepView {
	return stepView{Action: s.verb, Kind: s.kind, Topic: s.topic, Name: s.def.name, Changes: s.changes, Done: done, Error: problem}
}

func (p *Plan) steps() []*planStep { return slices.Concat(p.stages...) }

// Print prints the steps without running them, and counts the messages that they would delete.
func (p *Plan) Print(ctx context.Context) error {
	if err := p.countMessages(ctx); err != nil {
		return err
	}
	for _, s := range append(p.steps(), p.kept...) {
		err := error(nil)
		if p.config.JSON {
			view := s.view(false, s.blocker)
			view.Messages, view.MessagesUnknown = s.messages, s.uncounted
			err = output.JSONLine(p.config.Stdout, view)
		} else if s.blocker != "" {
			_, err = fmt.Fprintf(p.config.Stdout, "%s\n  cannot be done: %s\n", s.preview(), s.plainBlocker())
		} else {
			_, err = fmt.Fprintln(p.config.Stdout, s.preview())
		}
		if err != nil {
			return err
		}
	}
	if len(p.Shortenings()) > 0 {
		fmt.Fprintln(p.config.Stderr, "cmq: cmq apply asks before it deletes these messages; a script needs --yes")
	}
	return nil
}

// indentContinuation indents all lines of a reason except the first, so that they appear below their step.
func indentContinuation(reason string) string { return strings.ReplaceAll(reason, "\n", "\n  ") }

// CheckFeasible returns an error that lists the steps that the service would refuse. It is called before any step runs.
func (p *Plan) CheckFeasible() error {
	var why []string
	for _, s := range p.steps() {
		if s.blocker != "" {
			why = append(why, fmt.Sprintf("%s%s: %s", positionPrefix(s.def), s.subject(), indentContinuation(s.blocker)))
		}
	}
	if len(why) > 0 {
		return exit.Usagef("nothing was done, because of these problems:\n%s", strings.Join(why, "\n"))
	}
	return nil
}

// Deletions describes each step that deletes an object, with the number of its messages.
func (p *Plan) Deletions(ctx context.Context) (lines []string, err error) {
	if err := p.countMessages(ctx); err != nil {
		return nil, err
	}
	for _, s := range p.steps() {
		if s.verb == "delete" {
			lines = append(lines, s.preview())
		}
	}
	return lines, nil
}

// Empty reports whether the plan changes nothing.
func (p *Plan) Empty() bool { return len(p.steps()) == 0 }

// Differs reports whether the cluster differs from the files. That includes the values that the plan keeps.
func (p *Plan) Differs() bool { return !p.Empty() || len(p.kept) > 0 }

// Apply runs the steps stage by stage, and reports the result of each step.
func (p *Plan) Apply(ctx context.Context) error {
	p.reportKept()
	all := p.steps()
	done, refused := 0, 0
	for _, stage := range p.stages {
		if refused > 0 && len(stage) > 0 && stage[0].verb == "delete" {
			break // the objects that should replace the deleted ones may not have been created
		}
		n, left, err := p.applyStage(ctx, stage)
		done, refused = done+n, refused+left
		if err != nil {
			return partialApplyError{err, done, len(all)}
		}
	}
	if refused > 0 {
		return fmt.Errorf("the server refused %d of %d changes; correct them and run the command again", refused, done+refused)
	}
	if p.revokes { // an earlier run may have stored a revocation, and failed to put it in force
		if err := p.config.Trust.confirmRevocations(ctx); err != nil {
			return err
		}
	}
	if len(all) == 0 && !p.config.JSON {
		_, err := fmt.Fprintln(p.config.Stdout, "nothing to change")
		return err
	}
	return nil
}

// partialApplyError is an error that ended cmq apply, with the number of completed steps.
type partialApplyError struct {
	error
	done, all int
}

// Unwrap returns the cause.
func (e partialApplyError) Unwrap() error { return e.error }

func (e partialApplyError) Error() string {
	cause := e.error.Error()
	if errors.Is(e.error, context.Canceled) {
		cause = "interrupted"
	}
	return fmt.Sprintf("%s\n%d of %d changes were applied; run the command again to apply the rest", cause, e.done, e.all)
}

// applyStage runs independent steps, up to maxConcurrentRequests at a time. Refused steps are retried as long as other steps
// succeed: for example, a queue can get a dead-letter queue once another queue has stopped sending its dead letters to it. A refusal
// by the service does not end the stage; any other error does.
func (p *Plan) applyStage(ctx context.Context, steps []*planStep) (done, refused int, err error) {
	for before := -1; len(steps) > 0 && done > before; {
		before = done
		var again []*planStep
		var reasons []error
		for some := range slices.Chunk(steps, maxConcurrentRequests) {
			errs := runSteps(ctx, p.config.Client, some)
			for i, s := range some {
				switch e := errs[i]; {
				case e == nil:
					done++
					if e := p.reportStepDone(s); e != nil {
						return done, 0, e
					}
				case errors.As(e, new(*client.Error)) && !errors.As(e, new(*client.TransportError)):
					again, reasons = append(again, s), append(reasons, e)
				default:
					err = cmp.Or(err, e)
				}
			}
			if err != nil {
				return done, 0, err
			}
		}
		steps = again
		if done == before || len(again) == 0 {
			for i, s := range again {
				if err := p.reportRefusedStep(s, reasons[i]); err != nil {
					return done, 0, err
				}
			}
		}
	}
	return done, len(steps), nil
}

func runSteps(ctx context.Context, c *client.Client, steps []*planStep) []error {
	errs := make([]error, len(steps))
	var work sync.WaitGroup
	for i, s := range steps {
		work.Go(func() { errs[i] = s.run(ctx, c) })
	}
	work.Wait()
	return errs
}

// plainBlocker returns the step's blocker for people.
func (s *planStep) plainBlocker() string { return indentContinuation(sentence.In(s.blocker)) }

// reportStepDone prints a step that has succeeded.
func (p *Plan) reportStepDone(s *planStep) error {
	if p.config.JSON {
		return output.JSONLine(p.config.Stdout, s.view(true, ""))
	}
	_, err := fmt.Fprintln(p.config.Stdout, s.line(s.verb+"d"))
	return err
}

// refusalText explains a refusal by the service in the same way as for a single command, but with setting names in place of flags.
func (p *Plan) refusalText(s *planStep, reason error) string {
	command := *p.config.Command
	if s.def.flags != nil {
		command.Parent, command.Name, command.Flags = s.kind, "set", s.def.flags
	}
	problem, do := command.Explain(reason)
	for _, protocol := range []string{client.ToHTTP, client.ToFunction} {
		if url, _ := command.GivenFlag(protocol); api.HasCredentials(url) {
			mask := strings.NewReplacer(url, api.MaskURL(url))
			problem, do = mask.Replace(problem), mask.Replace(do)
		}
	}
	return strings.ReplaceAll("\n"+advice.MaskPasswords(advice.Join(problem, do)), "\n--", "\n")[1:]
}

// reportRefusedStep prints why the service refused a step.
func (p *Plan) reportRefusedStep(s *planStep, reason error) error {
	text := p.refusalText(s, reason)
	plain := strings.ReplaceAll(sentence.In(text), "\n", "\n     ")
	fmt.Fprintf(p.config.Stderr, "cmq: %s%s: %s\n", positionPrefix(s.def), s.subject(), plain)
	if p.config.JSON {
		return output.JSONLine(p.config.Stdout, s.view(false, text))
	}
	return nil
}

// positionPrefix returns "FILE:LINE: " for a definition from a file, and "" for a definition that exists only in the cluster.
func positionPrefix(d *definition) string {
	if d.position == "" {
		return ""
	}
	return d.position + ": "
}
