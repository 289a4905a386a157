// Package cli is the command line of cmq. Package main of cmd/cmq calls Main. This package assembles the tree of commands, runs it, reports
// errors, completes words for shells, and starts the nodes of cmq server and cmq dev. The tests in test/cli run whole command lines.
//
// The packages below it form three layers, and each layer imports only later layers:
//
//   - commands/...: the commands by area, with their flags, help texts and output. These packages do not import each other.
//   - app, cmdline and help: the application context, the checks of arguments and the layout of help, which all commands share.
//   - Libraries without cobra. definitions, importer, sqsimport, sqsclient, bench, worker, demo and credentials do the work of the
//     larger commands. advice, connection, exit, flagvalue, interrupt, localfile, output, settings, textfile and yamlfile serve many commands.
package cli

import (
	"context"
	"os"

	"golang.org/x/term"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/output"
)

// Main runs the command line of this process and returns the exit code. If commit is empty, it is taken from the build information.
func Main(version, commit string) int {
	a := &app.App{Stdin: os.Stdin, Stdout: output.EscapeIfTerminal(os.Stdout), Stderr: output.EscapeIfTerminal(os.Stderr), Environ: os.Environ(), Exit: os.Exit,
		Interactive: term.IsTerminal(int(os.Stdin.Fd())), Version: newVersionInfo(version, commit)}
	return Run(context.Background(), a, StartNode, os.Args[1:])
}
