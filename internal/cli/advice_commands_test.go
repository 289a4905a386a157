package cli

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/app"
)

// parameter matches an API parameter name, which must not appear in advice for the command line.
var parameter = regexp.MustCompile(`\b[a-z]+[A-Z]\w*`)

// TestEveryServiceErrorHasAdvice checks that each documented error that a command can receive has advice, and that the advice names
// only existing commands and flags.
func TestEveryServiceErrorHasAdvice(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/cmq/errors.md")
	require.NoError(t, err)
	rows := regexp.MustCompile("(?m)^\\| (\\d+) \\| `\\((\\d+)\\)` (.*?) \\| `(\\w*)`").FindAllStringSubmatch(string(page), -1)
	require.Greater(t, len(rows), 80)
	// Errors of requests that no command sends, errors whose text has the advice, and batch errors, whose items have their own errors.
	elsewhere := strings.Fields("4000/10110 4000/10280 4000/10310 4000/10330 4000/10350 4000/10360 4000/10370 4000/10380 4000/10390 4000/10410 " +
		"4000/10520 4000/10530 4000/10710 4000/10760 4000/10770 4450/10880 4460/10870 4470/10300 " +
		"4440/11000 4440/11030 4440/11050 4450/11080 4460/11010 4460/11040 4460/11060 4490/11020 4490/11070 4490/10860 4490/10950 4490/10960 6000/10840 6000/10850 " +
		"4000/11330 4490/11320 6000/11300 6000/11310 6000/11340 6000/11350 4490/11370 4490/11380 4000/11390 4450/11400 4490/11410 4000/11480 4450/11490 4490/11500 4000/11510 4450/11520 " +
		"4000/11600 6010/10150 6010/10820 6010/10980 6020/10290 6020/10830 6020/10990 6040/10660 6040/10760 7000/10200")
	a := &advice.Command{IDSource: "here", SecretSource: "there"}
	for _, r := range rows {
		code, _ := strconv.Atoi(r[1])
		module, _ := strconv.Atoi(r[2])
		e := &client.Error{Code: code, Module: module, Message: strings.ReplaceAll(r[3], " NAME ", " Foo ")}
		if r[4] == "replay_time" { // its text varies, and every server that returns it gives the reason
			e.Reason = r[4]
		}
		says, do := a.Explain(fmt.Errorf("a part: %w", e))
		if do == "" {
			require.Contains(t, elsewhere, r[1]+"/"+r[2], r[0])
			continue
		}
		require.NotRegexp(t, parameter, says+do)
		require.Contains(t, says, fmt.Sprintf("(code %d/%d)", code, module))
		requireCommands(t, do)
	}
}

// requireCommands requires that each "cmq …" in a text is a command, and that each flag belongs to some command.
func requireCommands(t *testing.T, text string) {
	root := newRootCommand(&app.App{}, StartNode)
	for _, line := range regexp.MustCompile(`cmq( [a-z][a-z-]*)+`).FindAllString(text, -1) {
		cmd, rest, err := root.Find(strings.Fields(line)[1:])
		require.NoError(t, err, text)
		require.True(t, cmd != root && len(rest) == 0, text)
	}
	for _, flag := range regexp.MustCompile(`--[a-z-]+`).FindAllString(text, -1) {
		require.True(t, hasFlag(root, flag[2:]), "%s: %s", flag, text)
	}
}

func hasFlag(cmd *cobra.Command, name string) bool {
	return cmd.Flags().Lookup(name) != nil || slices.ContainsFunc(cmd.Commands(), func(c *cobra.Command) bool { return hasFlag(c, name) })
}

// TestEndpointAdviceNamesFlags checks that parameter names in the service's advice are replaced by flags.
func TestEndpointAdviceNamesFlags(t *testing.T) {
	code, err := os.ReadFile("../../internal/delivery/push/trial.go")
	require.NoError(t, err)
	hint := regexp.MustCompile(`return "([A-Z].*)"`).FindAllStringSubmatch(string(code), -1)
	require.Greater(t, len(hint), 10)
	for _, text := range hint {
		require.NotRegexp(t, parameter, advice.ReplaceParametersWithFlags(text[1]))
		requireCommands(t, advice.ReplaceParametersWithFlags(text[1]))
	}
	require.Equal(t, "Lower --rate or --concurrency.", advice.ReplaceParametersWithFlags("Lower rateLimit or concurrency."))
}
