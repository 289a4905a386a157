package app

import (
	"io"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/connection"
)

// App holds the environment of a command, which tests replace, and the state that all commands share.
type App struct {
	Stdin       io.Reader
	Stdout      io.Writer
	Stderr      io.Writer
	Environ     []string
	Exit        func(code int) // ends the process at a second signal
	Version     Version
	AdminAddr   string // if set, it replaces DefaultAdmin
	Interactive bool   // standard input is a terminal, so the command can prompt the user

	WaitTimeout time.Duration // overrides how long a command waits for the service, for example in cmq send --resume; 0 keeps each command's default

	Output         string            // -o
	Target         connection.Target // the endpoints and credentials from the flags
	resolvedTarget connection.Target // target, completed from the environment and the saved contexts

	IDSource, secretSource string // where the access key's id and secret come from, for error messages

	ActsAsAccount bool // the command has sent its admin requests to the endpoint, with the access key; see AccountAdminFlags

	RefusalText string // see IfRefused

	operators map[*cobra.Command]*Operator // of the commands that have OperatorFlags

	defaultAdminCA string // the CA file of the operator's login, or the certificate of a local node

	warned struct { // see warnOnce
		sync.Mutex
		subjects []string
	}

	devServers map[string]devServer // the answers of askDevServer, by address

	renewal struct { // the client that renews temporary credentials for Credentials
		once   sync.Once
		client *client.Client
		err    error
	}

	CurrentCmd *cobra.Command // the running command; nil if the command line could not be parsed
}

// Env returns the value of an environment variable, or "".
func (a *App) Env(name string) string {
	for _, e := range a.Environ {
		if k, v, _ := strings.Cut(e, "="); k == name {
			return v
		}
	}
	return ""
}

// CommandLine describes the running command for advice on errors.
func (a *App) CommandLine() *advice.Command {
	c := &advice.Command{IDSource: a.IDSource, SecretSource: a.secretSource}
	if a.CurrentCmd == nil {
		return c
	}
	c.Name, c.Flags = a.CurrentCmd.Name(), a.CurrentCmd.Flags()
	if a.CurrentCmd.HasParent() {
		c.Parent = a.CurrentCmd.Parent().Name()
	}
	return c
}
