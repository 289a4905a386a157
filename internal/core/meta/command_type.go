package meta

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// commandRow declares the properties of the command type C in commandTable.
type commandRow[C any] struct {
	// tag identifies the type in the encoding. Tags are never reused.
	tag byte

	// level is the lowest feature level at which replicas execute the command. It is 0 for the commands of the first level, and for commands
	// that can only continue what another command has started, such as a relocation or a link between sites.
	level api.ClusterLevel
	// belowLevel is the refusal at a lower level. The default is api.ErrParameters.
	belowLevel *api.Error

	// global says that the command changes the global metadata, so that the site that owns the metadata must execute it.
	global bool

	// audit returns the action and the resource that the audit log shows. An empty action means that this command is not audited. The texts
	// become replicated state.
	audit func(*C) (action, resource string)
	// unaudited marks the cluster's internal bookkeeping. A row has either audit or unaudited.
	unaudited bool

	// summary describes the command for cmq inspect. It must not contain secrets. The default is the text of audit.
	summary func(*C) string

	// A Go type has several rows if the tag encodes one of its fields. Then initial has the value of that field for decoding, and matches
	// selects the row for encoding.
	initial C
	matches func(*C) bool
}

// commandType is a commandRow whose functions take any Command, so that the rows of all types fit into one table.
type commandType struct {
	tag        byte
	level      api.ClusterLevel
	belowLevel *api.Error
	global     bool
	create     func() Command // returns a command to decode into
	matches    func(Command) bool
	audit      func(Command) (action, resource string) // nil if the type is not audited
	summary    func(Command) string                    // nil selects the text of audit
}

// define converts a row. P is *C, and makes the compiler check that *C is a Command.
func define[C any, P interface {
	*C
	Command
}](row commandRow[C]) *commandType {
	if (row.audit == nil) != row.unaudited {
		panic(fmt.Sprintf("BUG: the row of command %T needs either audit or unaudited", row.initial))
	}
	t := &commandType{tag: row.tag, level: row.level, belowLevel: cmp.Or(row.belowLevel, api.ErrParameters), global: row.global}
	t.create = func() Command { return P(new(row.initial)) }
	t.matches = func(c Command) bool {
		typed, ok := c.(P)
		return ok && (row.matches == nil || row.matches(typed))
	}
	if row.audit != nil {
		t.audit = func(c Command) (string, string) { return row.audit(c.(P)) }
	}
	if row.summary != nil {
		t.summary = func(c Command) string { return row.summary(c.(P)) }
	}
	return t
}

// typeOf returns the row of a command.
func typeOf(c Command) *commandType {
	for _, t := range commandTable {
		if t.matches(c) {
			return t
		}
	}
	panic(fmt.Sprintf("BUG: command %T has no row in commandTable", c))
}

// typeWithTag returns the row with this tag, or nil if the tag is unknown.
func typeWithTag(tag byte) *commandType {
	for _, t := range commandTable {
		if t.tag == tag {
			return t
		}
	}
	return nil
}

// checkLevel refuses a command that needs a higher feature level than the active one.
func (t *tables) checkLevel(c Command) *api.Error {
	if row := typeOf(c); t.level < row.level {
		return row.belowLevel
	}
	return nil
}

// describeForAudit returns the action and the resource that the audit log shows for a command. Both are empty if it is not audited.
func describeForAudit(c Command) (action, resource string) {
	if audit := typeOf(c).audit; audit != nil {
		return audit(c)
	}
	return "", ""
}

// Summary describes a command in one line, without any secret that the command contains.
func Summary(c Command) string {
	if wrapper, ok := c.(*WithActor); ok {
		c = wrapper.Command
	}
	if summary := typeOf(c).summary; summary != nil {
		return summary(c)
	}
	action, resource := describeForAudit(c)
	return strings.TrimSpace(action + " " + resource)
}
