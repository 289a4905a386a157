package servercmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/localfile"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// Server builds cmq server.
func Server(a *app.App, start NodeStarter) *cobra.Command {
	cmd := &cobra.Command{
		Use: "server", Short: "run one node", Args: cmdline.ExactArgs(),
		Long: "Runs one node until Ctrl-C or SIGTERM. Settings come from --config, from environment variables of the form CMQ_SECTION_KEY, and from\n" +
			"flags. A flag overrides a variable, and a variable overrides the file. docs/reference/configuration.md describes all settings.\n" +
			"SIGHUP reloads them; the log then says which changes took effect, and which need a restart.",
	}
	f := cmd.Flags()
	file := f.String("config", "", "configuration file (YAML)")
	check := f.Bool("check-config", false, "list every reason why the node would refuse to start, and do nothing else")
	show := f.Bool("print-config", false, "print the configuration as it would be used, without secrets")
	config.Flags(f)
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(normalizeFlagName(name))
	})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var notes []string
		from := config.Sources{File: *file, Environ: a.Environ, Flags: f, Warn: func(text string) { notes = append(notes, text) }}
		r := &nodeRunner{app: a, start: start, hangups: notifyHangups()}
		load := config.LoadForStart
		if *show {
			load = config.Load
		}
		c, err := load(from)
		if *check && len(c.Validate()) == 0 { // otherwise the names of the files may be wrong
			err = errors.Join(err, c.CheckDataIsReadable(), checkFiles(cmd.Context(), a, &c, *file))
		}
		if err != nil {
			return err
		}
		if err := checkDataNotLeftBehind(a, cmd, c.DataDir); err != nil {
			return err
		}
		if *show || *check {
			for _, text := range notes {
				fmt.Fprintln(a.Stderr, "cmq: "+text)
			}
		}
		switch {
		case *show:
			return c.Print(a.Stdout)
		case *check:
			_, err := fmt.Fprintln(a.Stdout, "configuration is valid")
			return err
		}
		from.Warn = nil // a reload does not repeat the notes
		return r.serve(cmd.Context(), c, notes, from)
	}
	return cmd
}

// normalizeFlagName makes --section.key and --section_key aliases of --section-key.
func normalizeFlagName(name string) string {
	b := []byte(name)
	for i, c := range b {
		if c == '.' || c == '_' {
			b[i] = '-'
		}
	}
	return string(b)
}

// serve runs one node. notes are warnings about its configuration, which was read from the given sources.
func (r *nodeRunner) serve(ctx context.Context, c config.Config, notes []string, from config.Sources) error {
	if err := checkNotDevDirectory(c.DataDir); err != nil {
		return err
	}
	log, err := openLog(r.app, c.Log)
	if err != nil {
		return err
	}
	for _, text := range notes {
		log.Warn(text)
	}
	if err := c.CheckPeersAreReady(); err != nil { // no refusal, or the nodes could not all get their secret at once
		log.Warn(err.Error())
	}
	limitMemory(log.Logger, r.app.Env("GOMEMLIMIT"), memlimit.FromCgroup)
	ring, err := clusterSecret(&c)
	if err != nil {
		return err
	}
	r.notify, err = newNotifier(r.app.Env("NOTIFY_SOCKET"))
	if err != nil {
		log.Warn(err.Error())
	}
	keys, err := r.storageKeys(ctx, &c, log.Logger)
	if err != nil {
		return err
	}
	listening := c
	if !c.HasPeerCredentials() {
		listening.Peer.Addr = config.Off
		log.Info("this node has no cluster.secret_file, so it runs alone and does not listen for other nodes")
	}
	l, _, err := listen(&listening, func(string) bool { return true })
	if err != nil {
		return err
	}
	p := l.Ports(&c)
	options := NodeOptions{Config: c, Listeners: l, Secret: ring, StorageKeys: keys, Log: log, Version: r.app.Version.String()}
	options.NextStart = nextStart(ctx, from, os.Args)
	load := func() (config.Config, error) { return config.Load(from) }
	r.notify.send("STATUS=reading the data in " + c.DataDir)
	r.deadline = c.Shutdown.Deadline
	reloadKeys, stopReloads := keyReloader(ctx, keys, func(err error) {
		log.logAlways(slog.LevelError, "the storage keys cannot be reloaded; the previous keys stay in effect", "error", err)
	})
	defer stopReloads()
	r.reload = func() {
		// The secrets are read whether or not the configuration is valid. A malformed file of theirs makes it invalid, and the node's state
		// must show that failure.
		if ring != nil {
			if err := ring.Reload(); err != nil {
				log.logAlways(slog.LevelError, "the cluster secret cannot be reloaded; the previous secret stays in effect", "error", err)
			}
		}
		reloadKeys()
		reloadConfig(log, &c, load, func() {
			log.setLevel(c.Log.Level) // the level has been validated
			r.deadline = c.Shutdown.Deadline
			for _, p := range r.nodes {
				p.ReloadCertificates()
			}
		})
	}
	return r.run(ctx, []NodeOptions{options}, func(context.Context) error {
		log.Info("ready", "node", options.Config.Node.ID, "http", p.HTTP, "tcp", p.TCP, "peer", p.Peer, "admin", p.Admin)
		r.notify.ready()
		return nil
	})
}

// checkNotDevDirectory rejects a data directory of cmq dev, because the server would bootstrap a second, empty cluster beside the
// existing one. A directory that already has a server's node is accepted.
func checkNotDevDirectory(dir string) error {
	if localfile.Exists(filepath.Join(dir, datadir.IdentityName)) {
		return nil
	}
	for _, name := range []string{devFile, filepath.Join("node1", datadir.IdentityName)} {
		if localfile.Exists(filepath.Join(dir, name)) {
			return exit.Usagef("%s is a data directory of cmq dev (it contains %s), and this server would create a second cluster in it; run that cluster "+
				"with: cmq dev --data-dir %s, or give the server another --data-dir", dir, name, dir)
		}
	}
	return nil
}

// clusterSecret reads the secret file that the configuration names. It returns nil if none is configured.
func clusterSecret(c *config.Config) (*secret.Ring, error) {
	if c.Cluster.SecretFile == "" {
		return nil, nil
	}
	return secret.Read(c.Cluster.SecretFile, c.DataDir)
}
