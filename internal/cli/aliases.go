package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/cli/cmdline"
)

// commandAliases maps commands to the standard terms, or the names that users know from other tools. An alias runs the command directly,
// so no command that deletes something has one.
var commandAliases = map[string]string{
	"queue": "queues", "queue list": "ls", "queue create": "add new", "queue show": "info describe stats", "queue set": "update edit",
	"topic": "topics", "topic list": "ls", "topic create": "add new", "topic show": "info describe attributes stats", "topic set": "update edit",
	"subscription": "subscriptions", "subscription list": "ls", "subscription create": "add new", "subscription show": "info describe attributes stats",
	"subscription set": "update edit",
	"context":          "contexts", "context list": "ls", "context add": "create new", "context use": "switch",
	"key": "keys", "key list": "ls", "key create": "add new",
}

// commandSuggestions lists, for each parent command, the words that users may try and the command that they probably mean. The
// command is only suggested and not run, because it may delete something, or apply to another object than the user expects.
var commandSuggestions = map[string]map[string]string{
	"cmq": {
		"queue list": "ls list", "queue create": "create new", "queue show": "show info describe stats", "queue clear": "purge clear empty",
		"queue delete": "rm remove drop", "send": "put push enqueue produce add", "receive": "get pop pull poll recv consume dequeue read",
		"queue peek": "peek browse search find grep",
		"delete":     "ack", "release": "nack", "dead-letter": "reject bury fail", "topic publish": "publish pub", "subscription create": "subscribe sub",
		"dev": "start run up", "server": "serve", "cluster status": "status health nodes", "context add": "config configure",
		"export": "dump", "apply": "restore load",
		"queue redrive": "redrive requeue", "queue move-messages": "move-messages", "queue delete-messages": "delete-messages", "queue rewind": "rewind",
	},
	"cmq queue": {
		"queue clear": "purge empty flush", "queue delete": "rm remove drop del", "send": "send put publish", "receive": "receive get read",
		"queue peek": "browse search find grep", "queue redrive": "requeue retry",
	},
	"cmq message": {"queue peek": "peek list show search find", "queue redrive": "redrive"},
	"cmq topic": {
		"topic delete": "rm remove drop del", "topic publish": "send pub", "subscription create": "subscribe",
		"subscription rewind": "rewind replay",
	},
	"cmq subscription": {
		"subscription delete": "rm remove del unsubscribe", "subscription pause": "stop", "subscription resume": "start",
		"subscription rewind": "replay seek",
	},
	"cmq context": {"context remove": "rm delete del"},
	"cmq key":     {"key delete": "rm remove del", "key disable": "revoke"},
}

// mustFind returns the command with a path such as "queue list".
func mustFind(root *cobra.Command, path string) *cobra.Command {
	cmd, rest, err := root.Find(strings.Fields(path))
	if err != nil || len(rest) > 0 {
		panic("BUG: there is no command " + path)
	}
	return cmd
}

// addAliases registers commandAliases and commandSuggestions on root and the commands below it.
func addAliases(root *cobra.Command) {
	for path, words := range commandAliases {
		mustFind(root, path).Aliases = strings.Fields(words)
	}
	for path, suggestions := range commandSuggestions {
		parent := mustFind(root, strings.TrimPrefix(path, "cmq"))
		for command, words := range suggestions {
			for word := range strings.FieldsSeq(words) {
				cmdline.AddSuggestion(parent, word, "cmq "+command)
			}
		}
	}
}
