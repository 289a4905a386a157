package servercmd

import (
	"fmt"
	"net"

	"github.com/spf13/pflag"

	"github.com/opencmq/cmq/internal/cli/exit"
)

// This file has --any-aws-key, with which cmq dev takes the place of LocalStack or ElasticMQ.

// The values of --any-aws-key.
const (
	anyKeyOnLoopback = "loopback"
	anyKeyFromAll    = "all"
)

const anyKeyHelp = "--any-aws-key replaces LocalStack or ElasticMQ, in memory or on disk. Clients, the console and the commands then need no access key, and\n" +
	"may sign with any key and any date. URLs and ARNs may have any account number; new ones have 000000000000, or 000000000001 with\n" +
	"--in-memory. Subscriptions may push to private networks, such as those of containers.\n" +
	"For LocalStack's port, add: --http-addr 127.0.0.1:4566\n\n"

func (d *devCluster) addAnyKeyFlag(f *pflag.FlagSet) {
	f.StringVar(&d.anyAWSKey, "any-aws-key", "", "act like LocalStack or ElasticMQ: accept any access key or none, and any account number; "+
		"--http-addr must be a loopback address; with --any-aws-key=all the server may listen on any address, and any client can also reset "+
		"an in-memory server, advance its clock and inject faults")
	f.Lookup("any-aws-key").NoOptDefVal = anyKeyOnLoopback
}

// applyAnyKeyDefaults checks the value of --any-aws-key, and changes the settings that the user has not chosen.
func (d *devCluster) applyAnyKeyDefaults(f *pflag.FlagSet) error {
	if d.anyAWSKey == "" {
		return nil
	}
	if d.anyAWSKey != anyKeyOnLoopback && d.anyAWSKey != anyKeyFromAll {
		return exit.Usagef("%q is not a value of --any-aws-key; give --any-aws-key without a value, or --any-aws-key=all", d.anyAWSKey)
	}
	// In memory the account keeps the number 000000000001, because tests compare URLs and ARNs with it.
	if len(d.conf.SQS.AccountNumbers) == 0 && !d.inMemory {
		d.conf.SQS.AccountNumbers = []string{"1=000000000000"}
	}
	if !f.Changed("push-allow") && d.variables["push.allow"] == "" {
		// The link-local range and IPv6's private range stay closed, because clouds have their metadata services there.
		d.conf.Push.Allow = append(d.conf.Push.Allow, "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16")
	}
	return nil
}

// openToAnyKey applies --any-aws-key to a node whose listeners are open. Other machines get access only with --any-aws-key=all, and
// with a warning.
func (d *devCluster) openToAnyKey(node *NodeOptions) error {
	l := &node.Listeners
	node.AnyAWSKey = d.anyAWSKey != ""
	switch d.anyAWSKey {
	case anyKeyOnLoopback:
		node.TCPNeedsKey = beyondLoopback(l.TCP)
		if beyondLoopback(l.HTTP) {
			return exit.Usagef("--any-aws-key would let other machines read and delete all messages at %s; listen on 127.0.0.1, or allow that with "+
				"--any-aws-key=all, for example in a container", d.conf.HTTP.Addr)
		}
	case anyKeyFromAll:
		d.warnIfOpen(l.HTTP, "read, send and delete all messages, delete queues and topics, act as an operator in the console, "+
			"and make this server send HTTP requests into its private networks")
		d.warnIfOpen(l.TCP, "read, send and delete all messages")
		if d.inMemory {
			d.warnIfOpen(l.Admin, "reset this server, advance its clock and inject faults")
		}
	}
	return nil
}

func (d *devCluster) warnIfOpen(l net.Listener, abilities string) {
	if beyondLoopback(l) {
		fmt.Fprintf(d.app.Stderr, "cmq: warning: with --any-aws-key=all, everyone who can connect to %s needs no key to %s\n", l.Addr(), abilities)
	}
}

// beyondLoopback reports whether other machines may reach a listener, which is nil if it is off.
func beyondLoopback(l net.Listener) bool { return l != nil && !l.Addr().(*net.TCPAddr).IP.IsLoopback() }
