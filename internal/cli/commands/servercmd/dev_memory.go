package servercmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/cli/cmdline"
	"github.com/opencmq/cmq/internal/cli/definitions"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/output"
	"github.com/opencmq/cmq/internal/node/config"
)

// InMemory has the options of a node that is an in-memory test server; see testserver.Config.
type InMemory struct {
	PublicAdmin bool
	AfterReset  func(context.Context) error
}

const inMemoryHelp = "--in-memory runs one node for the tests of an application. Its data is lost when it stops. The commands below advance its clock,\n" +
	"reset it and inject faults. It writes no files unless you give --data-dir. That directory then holds ports.json, a lock file, a link\n" +
	"to the cmq program and, with --tls, the certificate. With -o json, it prints its addresses and its access key as one line when it is ready.\n\n"

// checkArgs refuses all arguments of cmq dev, which are probably misspelled subcommands.
func (d *devCluster) checkArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 && args[0] == anyKeyFromAll && d.anyAWSKey != "" {
		return exit.Usagef("write --any-aws-key=all, with an equals sign")
	}
	return cmdline.RefuseUnknownCommand(cmd, args)
}

// checkInMemoryFlags refuses flags that need the in-memory mode or do not work in it.
func (d *devCluster) checkInMemoryFlags() error {
	switch c := &d.conf; {
	case !d.inMemory:
		return nil
	case d.nodes != 1:
		return exit.Usagef("--in-memory runs one node; remove --nodes")
	case d.tls && !d.dirGiven:
		return exit.Usagef("with --in-memory, --tls needs --data-dir, in which it saves the certificate")
	case c.HTTP.Addr == config.Off || c.TCP.Addr == config.Off || c.Admin.Addr == config.Off:
		return exit.Usagef("--in-memory needs --http-addr, --tcp-addr and --admin-addr; give 127.0.0.1:0 instead of off, for a free port")
	}
	return nil
}

// runInMemory is run for --in-memory. It neither reads nor writes dev.json, which belongs to the cluster on disk.
func (d *devCluster) runInMemory(ctx context.Context, wanted *definitions.Set) error {
	d.conf.Peer.Addr = config.Off
	if err := d.chooseKey(); err != nil {
		return err
	}
	options, all, err := d.nodeOptions()
	if err != nil {
		return err
	}
	node := &options[0]
	cleanUp, err := d.prepareInMemory(node)
	if err != nil {
		node.Listeners.Close()
		return err
	}
	defer cleanUp()

	changes := d.app.Stdout
	if d.app.Output == "json" { // standard output has only the line of JSON
		changes = d.app.Stderr
	}
	target := d.target(node)
	node.InMemory = &InMemory{
		PublicAdmin: d.anyAWSKey == anyKeyFromAll,
		AfterReset:  func(ctx context.Context) error { return d.applyDefinitions(ctx, io.Discard, target, wanted) },
	}
	return d.newRunner().run(ctx, options, func(ctx context.Context) error {
		return d.fillAndAnnounce(ctx, changes, target, wanted, func() error { return d.announceInMemory(all, node) })
	})
}

// prepareInMemory locks the data directory and creates the certificate, if a directory was given.
func (d *devCluster) prepareInMemory(node *NodeOptions) (cleanUp func(), err error) {
	if !d.dirGiven {
		return func() {}, nil
	}
	unlock, err := d.prepare()
	if err != nil {
		return nil, err
	}
	if d.tls {
		node.Config.TLS, err = d.certificate()
		if err != nil {
			unlock()
			return nil, err
		}
	}
	return func() {
		d.removePorts()
		unlock()
	}, nil
}

// inMemoryReady is the output of cmq dev --in-memory -o json.
type inMemoryReady struct {
	Endpoint    string `json:"endpoint"`
	TCPEndpoint string `json:"tcpEndpoint"`
	Admin       string `json:"admin"`
	SecretID    string `json:"secretId"`
	SecretKey   string `json:"secretKey"`
}

// announceInMemory prints how to use the server.
func (d *devCluster) announceInMemory(all []NodeAddrs, node *NodeOptions) error {
	program := invocation{command: programPath()}
	if d.dirGiven {
		if err := d.writePorts(all); err != nil {
			return err
		}
		program = d.linkProgram()
	}
	if d.app.Output == "json" {
		return output.JSONLine(d.app.Stdout, inMemoryReady{
			Endpoint: localEndpoint(node.Listeners.HTTP), TCPEndpoint: "tcp://" + localAddress(node.Listeners.TCP), Admin: localEndpoint(node.Listeners.Admin),
			SecretID: d.conf.Auth.SecretID, SecretKey: d.conf.Auth.SecretKey,
		})
	}
	text, err := d.welcomeText(all, program)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(d.app.Stdout, text)
	return err
}
