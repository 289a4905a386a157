package console

import (
	"fmt"
	"html/template"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"text/template/parse"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
)

// pageValues has, for each page, values of the types that its handlers put into Head and Data.
var pageValues = map[string]struct{ head, data any }{
	"access":         {&accessHead{}, &usersPage{}},
	"accounts":       {&accessHead{}, &accountsPage{}},
	"add-node":       {nil, &nodePage{}},
	"alarm-history":  {nil, adminapi.AlarmEvents{}},
	"alarms":         {nil, &alarmsPage{}},
	"all-jobs":       {nil, &jobsPage{}},
	"audit":          {&queueHead{}, &auditView{}},
	"channels":       {nil, &alarmsPage{}},
	"choose-role":    {nil, &roleChoice{}},
	"cluster":        {nil, &clusterPage{}},
	"cluster-charts": {nil, &charts{}},
	"confirm":        {nil, &confirmation{}},
	"consumers":      {&queueHead{}, &consumersPage{}},
	"edit":           {&queueHead{}, &editPage{}},
	"dead-letters":   {&queueHead{}, &deadLettersPage{}},
	"explain":        {&accessHead{}, &explainPage{}},
	"jobs":           {&queueHead{}, &jobsPage{}},
	"key":            {&accessHead{}, &adminapi.Key{}},
	"message":        {&queueHead{}, &messagePage{}},
	"messages":       {&queueHead{}, &messageList{}},
	"new-queue":      {nil, &form{}},
	"node":           {nil, &nodePage{}},
	"outage":         {nil, &outagePage{}},
	"overview":       {nil, &overview{}},
	"permissions":    {&queueHead{}, &permissionsPage{}},
	"placement":      {&adminapi.Layout{}, []adminapi.Relocation{}},
	"policies":       {&accessHead{}, &policiesPage{}},
	"policy":         {&accessHead{}, &form{}},
	"publish":        {&topicHead{}, &publishPage{}},
	"queue":          {&queueHead{}, &queuePage{}},
	"queues":         {nil, &queueList{}},
	"quotas":         {&accessHead{}, &form{}},
	"receive":        {&queueHead{}, &peekedMessage{}},
	"relocations":    {nil, []adminapi.Relocation{}},
	"rule":           {nil, &form{}},
	"rules":          {nil, &alarmsPage{}},
	"send":           {&queueHead{}, sendResult{}},
	"settings":       {&queueHead{}, &form{}},
	"shares":         {&accessHead{}, &sharesPage{}},
	"signin":         {nil, &signInForm{}},
	"silences":       {nil, &alarmsPage{}},
	"site-charts":    {nil, &charts{}},
	"sites":          {nil, &sitesPage{}},
	"subscribe":      {&topicHead{}, &subscriptionPage{}},
	"subscription":   {&topicHead{}, &subscriptionPage{}},
	"support":        {nil, &supportPage{}},
	"test-policy":    {&topicHead{}, &policyTestPage{}},
	"topic":          {&topicHead{}, &topicPage{}},
	"topic-settings": {&topicHead{}, &form{}},
	"topics":         {nil, &topicList{}},
	"trace":          {nil, &traceResult{}},
	"transactions":   {&queueHead{}, &transactionsPage{}},
	"trouble":        {nil, &errorPage{}},
	"trust":          {&accessHead{}, &trustPage{}},
	"uncertain":      {nil, &uncertainPage{}},
	"upgrade":        {nil, &upgradePage{}},
	"usage":          {nil, &usagePage{}},
	"use":            {&queueHead{}, ""},

	"deliveries":            {&topicHead{}, &deliveriesPage{}},
	"failed-messages":       {&topicHead{}, &heldDeadLetters{}},
	"subscription-message":  {&topicHead{}, &messagePage{}},
	"subscription-messages": {&topicHead{}, &messageList{}},
}

// TestTemplatesUseExistingFields checks every field and method that a template names against the Go types. The compiler does not check
// templates, and rendering a page checks only the branches that are taken.
func TestTemplatesUseExistingFields(t *testing.T) {
	for name, parsed := range pageTemplates(clock.OrReal(nil)) {
		page, english := strings.CutPrefix(name, "en ")
		if !english {
			continue
		}
		require.Contains(t, pageValues, page)
		for _, problem := range checkTemplate(parsed(), pageValues[page].head, pageValues[page].data) {
			t.Errorf("page %s: %s", page, problem)
		}
	}
}

func TestTemplateCheckFindsMistakes(t *testing.T) {
	const definitions = `{{define "row"}}{{.field.Lable}}{{end}}{{define "dict"}}{{.missing.Name}}{{end}}`
	for text, want := range map[string]string{
		`{{if false}}{{else}}{{.Data.Gone}}{{end}}`:                                       "Gone",
		`{{with .Data}}{{.all}}{{end}}`:                                                   "all",
		`{{range $i, $group := .Data.Groups}}{{$group.Titel}}{{end}}`:                     "Titel",
		`{{range (index .Data.Groups 0).Fields}}{{template "row" dict "field" .}}{{end}}`: "Lable",
		`{{template "dict" dict "field" .}}`:                                              "Name",
		`{{template "absent" .}}`:                                                         "absent",
	} {
		parsed := template.Must(template.New("page").Funcs(templateFuncs(languages()[0], nil)).Parse(definitions + text))
		problems := checkTemplate(parsed, nil, &form{})
		require.Len(t, problems, 1, text)
		require.Contains(t, problems[0], want)
	}
}

// valueType is the static type of a value in a template. Both fields are nil if the type is unknown.
type valueType struct {
	goType  reflect.Type
	entries map[string]valueType // set for the result of dict
}

// templateChecker walks all branches of a page's template, and tracks the types of the dot and of the variables.
type templateChecker struct {
	page     *template.Template
	anyTypes map[string]reflect.Type // the actual types of pageFrame's fields of type any
	funcs    template.FuncMap
	problems []string
	calls    []templateCall // in progress
}

type templateCall struct {
	name string
	dot  valueType
}

// templateScope maps the names of variables, and ".", to their types.
type templateScope map[string]valueType

func checkTemplate(page *template.Template, head, data any) []string {
	c := &templateChecker{
		page:     page,
		anyTypes: map[string]reflect.Type{"Head": reflect.TypeOf(head), "Data": reflect.TypeOf(data)},
		funcs:    templateFuncs(languages()[0], nil),
	}
	c.checkNamed(page.Name(), valueType{goType: reflect.TypeFor[*pageRequest]()})
	return c.problems
}

func (c *templateChecker) checkNamed(name string, dot valueType) {
	named := c.page.Lookup(name)
	if named == nil {
		c.problems = append(c.problems, "there is no template "+name)
		return
	}
	call := templateCall{name, dot}
	if slices.ContainsFunc(c.calls, func(outer templateCall) bool { return reflect.DeepEqual(outer, call) }) {
		return // the template calls itself with the same types
	}
	c.calls = append(c.calls, call)
	c.walk(named.Tree.Root, templateScope{".": dot, "$": dot})
	c.calls = c.calls[:len(c.calls)-1]
}

func (c *templateChecker) walk(list *parse.ListNode, outer templateScope) {
	if list == nil {
		return
	}
	scope := maps.Clone(outer)
	for _, node := range list.Nodes {
		switch node := node.(type) {
		case *parse.ActionNode:
			c.typeOf(node.Pipe, scope)
		case *parse.TemplateNode:
			c.checkNamed(node.Name, c.typeOf(node.Pipe, scope))
		case *parse.IfNode:
			c.walkBranch(&node.BranchNode, scope)
		case *parse.WithNode:
			c.walkBranch(&node.BranchNode, scope)
		case *parse.RangeNode:
			c.walkBranch(&node.BranchNode, scope)
		}
	}
}

func (c *templateChecker) walkBranch(branch *parse.BranchNode, outer templateScope) {
	scope := maps.Clone(outer)
	value := c.typeOf(branch.Pipe, scope)
	c.walk(branch.ElseList, scope)
	switch branch.NodeType {
	case parse.NodeWith:
		scope["."] = value
	case parse.NodeRange:
		scope["."] = elementOf(value)
		for _, variable := range branch.Pipe.Decl {
			scope[variable.Ident[0]] = valueType{} // the type of the index is not tracked
		}
		if n := len(branch.Pipe.Decl); n > 0 {
			scope[branch.Pipe.Decl[n-1].Ident[0]] = scope["."]
		}
	}
	c.walk(branch.List, scope)
}

func elementOf(container valueType) valueType {
	if container.goType == nil || !slices.Contains([]reflect.Kind{reflect.Slice, reflect.Array, reflect.Map}, container.goType.Kind()) {
		return valueType{}
	}
	return valueType{goType: container.goType.Elem()}
}

// typeOf checks an expression and returns its type. It adds the variables that the expression declares to scope.
func (c *templateChecker) typeOf(node parse.Node, scope templateScope) (result valueType) {
	switch node := node.(type) {
	case *parse.DotNode:
		return scope["."]
	case *parse.FieldNode:
		return c.selectNames(scope["."], node.Ident, node)
	case *parse.VariableNode:
		return c.selectNames(scope[node.Ident[0]], node.Ident[1:], node)
	case *parse.ChainNode:
		return c.selectNames(c.typeOf(node.Node, scope), node.Field, node)
	case *parse.PipeNode:
		if node == nil { // a template call without an argument
			return result
		}
		for _, command := range node.Cmds {
			result = c.typeOfCommand(command, scope)
		}
		for _, variable := range node.Decl {
			scope[variable.Ident[0]] = result
		}
	}
	return result
}

func (c *templateChecker) typeOfCommand(command *parse.CommandNode, scope templateScope) valueType {
	var types []valueType
	for _, word := range command.Args {
		types = append(types, c.typeOf(word, scope))
	}
	function, isCall := command.Args[0].(*parse.IdentifierNode)
	switch {
	case !isCall:
		return types[0]
	case function.Ident == "dict":
		entries := map[string]valueType{}
		for i := 1; i+1 < len(types); i += 2 {
			entries[command.Args[i].(*parse.StringNode).Text] = types[i+1]
		}
		return valueType{entries: entries}
	case function.Ident == "index":
		return elementOf(types[1])
	case c.funcs[function.Ident] != nil:
		return valueType{goType: reflect.TypeOf(c.funcs[function.Ident]).Out(0)}
	}
	return valueType{}
}

// selectNames follows a chain of fields, methods or dict keys. Selecting from an unknown type is a problem too, so nothing goes unchecked.
func (c *templateChecker) selectNames(value valueType, names []string, node parse.Node) valueType {
	for _, name := range names {
		if value.entries != nil {
			value = value.entries[name] // callers may leave out optional keys
			continue
		}
		member := c.memberType(value.goType, name)
		if member == nil {
			location, _ := c.page.Tree.ErrorContext(node)
			c.problems = append(c.problems, fmt.Sprintf("%s: type %v has no exported field or method %s", location, value.goType, name))
			return valueType{}
		}
		value = valueType{goType: member}
	}
	return value
}

// memberType returns the type of an exported field, or the result type of a method. It returns nil if owner has neither.
func (c *templateChecker) memberType(owner reflect.Type, name string) reflect.Type {
	if owner == nil {
		return nil
	}
	if owner.Kind() == reflect.Pointer {
		owner = owner.Elem()
	}
	if method, found := reflect.PointerTo(owner).MethodByName(name); found && method.Type.NumOut() > 0 {
		return method.Type.Out(0)
	}
	if owner.Kind() != reflect.Struct {
		return nil
	}
	field, found := owner.FieldByName(name)
	if !found || !field.IsExported() {
		return nil
	}
	if field.Type == reflect.TypeFor[any]() {
		return c.anyTypes[name]
	}
	return field.Type
}
