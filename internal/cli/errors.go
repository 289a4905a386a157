package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

// jsonError is what -o json prints for a failure.
type jsonError struct {
	Error struct {
		Exit      int    `json:"exit"`
		Message   string `json:"message"`
		Code      int    `json:"code,omitempty"`
		Module    int    `json:"module,omitempty"`
		RequestID string `json:"requestId,omitempty"`

		Reason     string   `json:"reason,omitempty"`
		Args       []string `json:"reasonArgs,omitempty"`
		RetryAfter int64    `json:"retryAfterMs,omitempty"`
	} `json:"error"`
}

// explainRefusal returns the usage error of App.IfRefused if the server has refused a value, and otherwise err.
func explainRefusal(a *app.App, err error) error {
	if a.RefusalText == "" || err == nil || !refusesValue(err) {
		return err
	}
	return exit.Usagef("%s\nthe server responded: %v", a.RefusalText, err)
}

func refusesValue(err error) bool {
	const invalidParameter = 4000
	if refused, _ := advice.ServiceErrorOf(err); refused != nil {
		return refused.Code == invalidParameter
	}
	if refused, ok := errors.AsType[*sqsclient.Error](err); ok {
		return strings.HasPrefix(refused.Code, "InvalidParameterValue") || refused.Code == "ValidationError"
	}
	code := adminapi.CodeOf(err)
	return code == adminapi.CodeInvalidRequest || code == adminapi.CodeConflict
}

// reportError prints an error as text on standard error, and with -o json also as JSON on standard output.
func reportError(a *app.App, err error) {
	if errors.As(err, new(exit.Silent)) {
		return
	}
	problem, do := a.CommandLine().Explain(err)
	text := advice.Join(a.CommandLine().ForPeople(err, problem), do)
	fmt.Fprintln(a.Stderr, "cmq: "+strings.ReplaceAll(advice.MaskPasswords(text), "\n", "\n     "))
	if a.Output != "json" {
		return
	}
	var j jsonError
	j.Error.Exit = exit.Code(err)
	if refused, ok := errors.AsType[*client.Error](err); ok {
		problem = err.Error() // the service's wording, because programs may match it
		j.Error.Code, j.Error.Module, j.Error.RequestID = refused.Code, refused.Module, refused.RequestID
		j.Error.Reason, j.Error.Args = refused.Reason, refused.Args()
		j.Error.RetryAfter = client.RetryAfter(err).Milliseconds()
	} else if refused, ok := errors.AsType[*adminapi.Error](err); ok && refused.Details != nil {
		j.Error.Reason, j.Error.Args = cmp.Or(refused.Details.Reason, string(refused.Code)), refused.Details.AppendValues(nil)
		j.Error.RetryAfter = refused.Details.RetryAfter.Milliseconds()
	}
	j.Error.Message = advice.MaskPasswords(advice.Join(problem, do))
	json.NewEncoder(a.Stdout).Encode(j) // stdout may be closed; stderr has the text already
}
