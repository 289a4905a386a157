//go:build integration

package cli_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// peekFields returns the keys and attributes of a queue's messages in one line.
func (n memoryNode) peekFields(queue string) string {
	var words []string
	for line := range strings.Lines(n.run("queue", "peek", queue, "--state", "all", "-o", "json")) {
		var fields api.MessageFields
		require.NoError(n.t, json.Unmarshal([]byte(line), &fields))
		packed, refusal := fields.Pack()
		require.Nil(n.t, refusal)
		words = append(words, fields.GroupID, fields.DedupID, fields.Priority)
		for _, a := range packed.Unpack().Typed {
			words = append(words, fmt.Sprintf("%s:%s=%s", a.Name, a.Type, a.Value))
		}
	}
	return collapseSpaces(strings.Join(words, " "))
}

func TestSendAppliesEditsOfHeadersAndAttributes(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "source")
	n.run(strings.Fields("send source x --attribute b:Binary=eA== --attribute n:Number=5 --header s=old")...)
	received := n.run("receive", "source", "-o", "json")
	const headers = `"msgHeaders":{"n":"5","s":"old"},`
	edits := map[string][2]string{
		"set-header": {`"s":"old"`, `"s":"new"`}, "set-number": {`"n":"5"`, `"n":"6"`}, "set-text": {`"n":"5"`, `"n":"six"`},
		"remove-header": {`,"s":"old"`, ""}, "remove-number": {`"n":"5",`, ""}, "rename-header": {`"s":"old"`, `"S":"old"`},
		"hide-binary": {`{"n":`, `{"b":"text","n":`}, "drop-headers": {headers, ""}, "clear-headers": {headers, `"msgHeaders":{},`},
		"set-attribute": {`"value":"old"`, `"value":"other"`}, "add-attribute": {`}]`, `},{"name":"z","type":"Number","value":"1"}]`},
		"drop-state": {`"_state"`, `"position"`}, "drop-id": {`"msgId"`, `"position"`},
		"own-state":        {`"_state"`, `"_state":"done","position"`},
		"remove-attribute": {`{"name":"n","type":"Number","value":"5"},`, ""},
	}
	edited := func(names string) string {
		line := received
		for name := range strings.FieldsSeq(names) {
			require.Contains(t, edits, name)
			require.Contains(t, line, edits[name][0])
			line = strings.Replace(line, edits[name][0], edits[name][1], 1)
		}
		return line
	}
	for i, c := range []struct{ edits, flags, want string }{
		{"", "", "b:Binary=x n:Number=5 s:String=old"},
		{"set-header set-number", "", "b:Binary=x n:Number=6 s:String=new"},
		{"set-text", "", "b:Binary=x n:String=six s:String=old"},
		{"remove-header", "", "b:Binary=x n:Number=5"},
		{"remove-number drop-id", "", "b:Binary=x s:String=old"},
		{"rename-header", "", "S:String=old b:Binary=x n:Number=5"},
		{"hide-binary", "", "b:String=text n:Number=5 s:String=old"},
		{"clear-headers", "", "b:Binary=x"},
		{"drop-headers", "--header s=flag", "b:Binary=x s:String=flag"},
		{"set-attribute set-number", "", "b:Binary=x n:Number=6 s:String=other"},
		{"set-attribute remove-header", "", "b:Binary=x n:Number=5 s:String=other"},
		{"set-attribute drop-headers", "", "b:Binary=x n:Number=5 s:String=other"},
		{"add-attribute remove-number", "", "b:Binary=x s:String=old z:Number=1"},
		{"drop-state set-header", "", "b:Binary=x n:Number=5 s:String=new"},
		{"drop-state remove-header add-attribute", "", "b:Binary=x n:Number=5 z:Number=1"},
		{"drop-state drop-headers", "", "b:Binary=x n:Number=5 s:String=old"},
		{"own-state set-header", "", "b:Binary=x n:Number=5 s:String=new"},
		{"drop-state remove-attribute clear-headers", "", "b:Binary=x"},
		{"drop-state clear-headers", "", "b:Binary=x n:Number=5 s:String=old"},
		{"drop-state drop-id remove-header", "", "b:Binary=x n:Number=5 s:String=old"},
	} {
		for format, input := range map[string]string{"jsonl": edited(c.edits), "csv": asCSV(t, edited(c.edits))} {
			queue := fmt.Sprint(format, i)
			n.run("queue", "create", queue)
			n.pipe(input, strings.Fields("send "+queue+" --"+format+" "+c.flags)...)
			assert.Equal(t, c.want, n.peekFields(queue), "%s in %s", c.edits, format)
		}
	}
	code, _, errs := n.try(edited("set-header set-attribute"), "send", "source", "--jsonl")
	require.NotEqual(t, exit.OK, code)
	require.Contains(t, errs, `"s" has two values`)

	input := edited("remove-attribute") + edited("drop-state clear-headers") + strings.Repeat(edited("drop-headers"), 2)
	errs = n.pipe(input, "send", "source", "--jsonl")
	assert.Contains(t, errs, `line 1: "n" is not in msgAttributes, but is sent`)
	assert.Contains(t, errs, `line 2: "s" is not in msgHeaders, but is sent`)
	assert.Contains(t, errs, "line 3: all headers were removed")
	assert.NotContains(t, errs, "line 4", "each kind of warning is printed once")
}

func TestBodyColumnReadsOnlyColumnsThatAreMeantForCMQ(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	for i, c := range []struct{ settings, head, row, flags, want, warning string }{
		{"", "group_id,priority", "4,3", "", "", `"group_id", "priority"`},
		{"", "Group ID,Priority,dedup_id", "4,high,d", "", "", `"dedup_id"`},
		{"", "groupId,priority", "Sales team,P1", "", "", `line 2: "P1"`},
		{"", "group,groupId,priority", "sales,g,high", "", "g high", `"group"`},
		{"", "groupId,priority", "g,high", "--priority normal", "g", `"priority"`},
		{"", "groupId,priority", "g,high", "--group all", "all high", `"groupId"`},
		{"", "groupId,priority", "g,high", "--ignore-column groupId", "", `"priority"`},
		{"", "MessageGroupId,msg_attributes", `g,"[{""name"":""n"",""type"":""Number"",""value"":""1""}]"`, "", "g n:Number=1", ""},
		{"--fifo", "group_id", "4", "--group all", "all", `"group_id"`},
		{"--fifo", "group_id,msg_id", "4,17", "", "4", `"msg_id"`},
		{"--fifo", "groupId,priority", "g,high", "", "g", `"priority"`},
		{"--fifo", "group_id", "Sales team", "", "", `line 2: "Sales team"`},
		{"--max-in-flight-per-group 1", "group_id", "4", "", "4", ""},
		{"--dedup-window 5m", "group,dedup_id,priority", "g,d,low", "", "g d low", ""},
	} {
		queue := fmt.Sprint("q", i)
		n.run(strings.Fields("queue create " + queue + " " + c.settings)...)
		errs := n.pipe("text,"+c.head+"\nx,"+c.row+"\n", strings.Fields("send "+queue+" --csv --body-column text "+c.flags)...)
		assert.Contains(t, errs, c.warning, c)
		assert.Equal(t, c.want, n.peekFields(queue), c)
	}
}

func TestBodyColumnKeepsGroupsThatTellDuplicatesApart(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run(strings.Fields("queue create q --dedup-window 5m --dedup-by-content --dedup-per-group")...)
	send := strings.Fields("send q --csv --body-column text")
	n.pipe("text,group_id\npaid,4\npaid,9\n", send...)
	require.Equal(t, 2, strings.Count(n.run("queue", "peek", "q", "-o", "json"), "paid"))

	code, _, errs := n.try("text,groupId\npaid,Sales team\n", send...)
	require.NotEqual(t, exit.OK, code)
	require.Contains(t, errs, "a group id must be")
}
