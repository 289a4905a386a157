package servercmd

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/delivery/agent"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/internal/node/config"
)

// Agent builds cmq agent.
func Agent(a *app.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "agent --name NAME --push-allow RANGES", Short: "push messages of topics to URLs in a private network", Args: cmdline.ExactArgs(),
		Long: "Runs in a network that the cluster cannot reach, and pushes messages of topics to URLs in that network, until Ctrl-C or SIGTERM. The\n" +
			"agent accepts no connections: it connects to the cluster's endpoints. It delivers for the subscriptions that name it with --agent:\n\n" +
			"  cmq subscription create TOPIC NAME --http http://10.20.0.7/paid --agent plant\n" +
			"  cmq agent --name plant --push-allow 10.20.0.0/16 --endpoint https://cmq.example.com:7670\n\n" +
			"The access key must belong to the account that owns the topics. Nothing is delivered to addresses outside --push-allow. Agents with\n" +
			"the same name share the work; if one fails, the others take over within 30s.\n" +
			"Settings come from --config, environment variables and flags, and SIGHUP reloads them. docs/reference/configuration.md describes all\n" +
			"settings, and docs/guides/agents.md explains how to use agents.",
		Example: "  cmq agent --name plant --push-allow 10.20.0.0/16,10.21.0.7 --endpoint https://cmq-1.example.com,https://cmq-2.example.com\n" +
			"  cmq agent --config /etc/cmq/agent.yaml --log-format json",
	}
	f := cmd.Flags()
	file := f.String("config", "", "configuration file (YAML)")
	check := f.Bool("check-config", false, "check the configuration and do nothing else")
	saved := f.String("context", "", "saved context with endpoint and access key, see: cmq context (or CMQ_CONTEXT)")
	config.AgentFlags(f)
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(normalizeFlagName(name))
	})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		from := config.Sources{File: *file, Environ: a.Environ, Flags: f}
		d := &agentRunner{app: a, load: func() (config.Agent, error) { return config.LoadAgent(from) }, hangups: notifyHangups()}
		noted := from
		noted.Warn = func(text string) { d.notes = append(d.notes, text) }
		c, err := config.LoadAgent(noted)
		if err != nil {
			return err
		}
		if problems := c.StartProblems(); len(problems) > 0 {
			return problems
		}
		a.Target = connection.Target{Endpoints: c.Endpoint, SecretID: c.SecretID, SecretKey: c.SecretKey, Context: *saved, KeySource: "the agent's configuration",
			RoleARN: c.RoleARN, TokenFile: c.TokenFile, CA: c.ServerCA, Cert: c.ClientCert, CertKey: c.ClientKey}
		a.Target, err = a.ResolveTarget()
		if err != nil {
			return err
		}
		if *check {
			_, err := fmt.Fprintln(a.Stdout, "configuration is valid")
			return err
		}
		return d.deliver(cmd.Context(), c)
	}
	return cmd
}

// deliver creates the agent and runs it.
func (d *agentRunner) deliver(ctx context.Context, c config.Agent) (err error) {
	d.log, err = openLog(d.app, c.Log)
	if err != nil {
		return err
	}
	for _, text := range d.notes {
		d.log.Warn(text)
	}
	allow, err := guard.ParseAllowed(c.Push.Allow)
	if err != nil {
		return exit.UsageError{Text: err.Error()}
	}
	at := &d.app.Target
	service, err := at.Client(at.Endpoints, client.WithLogger(d.log.Logger))
	if err != nil {
		return err
	}
	defer service.Close()
	if tcp, http := at.ByProtocol(); len(http) == 0 {
		return exit.Usagef("an agent needs an HTTP endpoint; give --endpoint http://HOST:PORT instead of %s", tcp[0])
	}
	d.config = c
	d.agent = agent.New(agent.Config{
		Name: c.Name, Service: service.Agent(c.Name).WithLevel(api.NewestLevel),
		Allow: allow, ClusterAddrs: frontendAddrs(at.Endpoints), Logger: d.log.Logger,
	})
	return d.run(ctx)
}

// frontendAddrs returns the addresses of the endpoints whose host is an IP address. Host names are not resolved.
func frontendAddrs(endpoints []string) (list []netip.AddrPort) {
	for _, e := range endpoints {
		u, err := url.Parse(e)
		if err != nil {
			continue
		}
		host := u.Host
		if u.Port() == "" {
			host += map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
		}
		if at, err := netip.ParseAddrPort(host); err == nil {
			list = append(list, at)
		}
	}
	return list
}

// agentRunner runs cmq agent from start to shutdown.
type agentRunner struct {
	app     *app.App
	load    func() (config.Agent, error) // reads the configuration again
	notes   []string                     // warnings about the configuration, which are logged at the start
	hangups <-chan os.Signal
	config  config.Agent // watch updates the settings that can change without a restart
	log     *serverLog
	agent   *agent.Agent
}

// run delivers messages until the first signal. A second signal ends the process.
func (d *agentRunner) run(ctx context.Context) error {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan struct{})
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		d.watch(signals, cancel, ended)
	}()
	err := d.agent.Run(ctx, func(subscriptions int) {
		d.log.Info("connected", "agent", d.config.Name, "subscriptions", subscriptions)
	})
	stopping, stop := context.WithTimeout(context.WithoutCancel(ctx), d.config.Shutdown.Deadline)
	defer stop()
	d.agent.Close(stopping)
	close(ended)
	<-watched
	if err != nil {
		return err
	}
	s := d.agent.Stats()
	d.log.Info("stopped", "agent", d.config.Name, "delivered", s.Delivered.Load(), "failed", s.Failed.Load(), "given_up", s.GivenUp.Load(), "unsettled",
		s.Unsettled.Load())
	return nil
}

// watch stops the agent at the first signal, and ends the process at the second. On SIGHUP it reloads the configuration.
func (d *agentRunner) watch(signals <-chan os.Signal, first func(), ended <-chan struct{}) {
	stopping := false
	for {
		select {
		case <-d.hangups:
			reloadConfig(d.log, &d.config, d.load, func() { d.log.setLevel(d.config.Log.Level) }) // the level has been validated
		case <-signals:
			if stopping {
				d.app.Exit(exit.Interrupted)
				return
			}
			stopping = true
			fmt.Fprintln(d.app.Stderr, "cmq: stopping; press Ctrl-C again to stop immediately")
			first()
		case <-ended:
			return
		}
	}
}
