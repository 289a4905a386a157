package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend"
)

func (v *pageRequest) policiesOf(a *accessHead) ([]adminapi.Policy, error) {
	all, err := adminapi.ListPolicies.Call(v.r.Context(), v.admin(), queryOf("account", a.Number))
	return all.Policies, err
}

func (v *pageRequest) policies(a *accessHead) error { return v.showPolicies(a, nil) }

type policiesPage struct {
	Policies []adminapi.Policy
	Paging
	Notes []string
}

// showPolicies lists the account's policies, below the notes from an import.
func (v *pageRequest) showPolicies(a *accessHead, notes []string) error {
	list, err := v.policiesOf(a)
	if err != nil {
		return err
	}
	v.Commands = []string{"cmq policy list" + a.flag()}
	list, paging := paged(v, list)
	return v.renderPage("policies", v.t("access.policies"), &policiesPage{list, paging, notes})
}

// examplePolicy is the initial content of the policy editor.
const examplePolicy = `{
  "version": "2.0",
  "statement": [
    {
      "effect": "allow",
      "action": ["cmqqueue:SendMessage", "cmqqueue:BatchSendMessage"],
      "resource": "qcs::cmqqueue:::queueName/uin/*/orders-*"
    }
  ]
}`

// policyForm returns a form with the document of the policy named in the URL, or with examplePolicy.
func (v *pageRequest) policyForm(a *accessHead) (*form, error) {
	document := &field{Name: "document", Label: v.t("access.document"), Lines: true, Now: examplePolicy,
		Hint: v.t("policy.hint")}
	var users []string
	if name := v.formValue("policy"); name != "" {
		list, err := v.policiesOf(a)
		i := slices.IndexFunc(list, func(p adminapi.Policy) bool { return p.Name == name && !p.Preset })
		if i < 0 {
			return nil, cmp.Or(err, v.errNotFound(name))
		}
		document.Now = list[i].Document
		users = list[i].Users
	}
	f := v.form(group{v.t("access.policy"), []*field{document}})
	if len(users) > 0 {
		f.notices = func() []string { return []string{v.t("policy.affects", strings.Join(users, ", "))} }
	}
	return f, nil
}

func (v *pageRequest) policy(a *accessHead) error {
	f, err := v.policyForm(a)
	if err != nil {
		return err
	}
	v.Commands = []string{"cmq policy import NAME FILE" + a.flag()}
	if v.formValue("policy") != "" {
		v.Commands = []string{"cmq policy show " + shellQuote(v.formValue("policy")) + a.flag()}
	}
	return v.renderPage("policy", cmp.Or(v.formValue("policy"), v.t("policy.new")), f)
}

func (v *pageRequest) putPolicy(a *accessHead) error {
	f, err := v.policyForm(a)
	if err != nil {
		return err
	}
	change := &adminapi.PolicyChange{
		Do: "import", Account: a.Number, Name: cmp.Or(v.formValue("policy"), v.formValue("name")), Document: f.value("document"),
		Replace: v.formValue("policy") != "", Lenient: v.formValue("lenient") != "",
	}
	save := func() error {
		saved, err := adminapi.ChangePolicy.Call(v.r.Context(), v.admin(), change)
		if err != nil {
			return err
		} else if len(saved.Notes) > 0 {
			return v.showPolicies(a, saved.Notes)
		}
		return v.redirectDone("access", "access/policies", "account", a.Number)
	}
	if change.Replace {
		return f.review(change.Name, "cmq policy import "+shellQuote(change.Name)+" FILE --replace"+a.flag(), save)
	}
	return save()
}

func (v *pageRequest) deletePolicy(a *accessHead) error {
	name := v.formValue("policy")
	c := v.deletion(name, v.t("dry.forGood"), "cmq policy delete "+shellQuote(name)+a.flag())
	c.Check = func() string {
		list, _ := v.policiesOf(a) // the deletion checks this too
		for _, p := range list {
			if p.Name == name && !p.Preset && len(p.Users) > 0 {
				return v.t("policy.inUse", strings.Join(p.Users, ", "))
			}
		}
		return ""
	}
	if !v.confirmed(c) {
		return nil
	}
	return changeAccess(v, a, adminapi.ChangePolicy, &adminapi.PolicyChange{Do: "delete", Account: a.Number, Name: name}, "access/policies")
}

// explainPage shows whether a user may perform an action, and why.
type explainPage struct {
	Users   []adminapi.User
	Actions []string
	Answer  *adminapi.ExplainResult // nil if no question was submitted
}

func (v *pageRequest) explain(a *accessHead) (err error) {
	data := &explainPage{Actions: actionNames()}
	data.Users, err = v.usersOf(a.Number)
	if err != nil {
		return err
	}
	v.Commands = []string{"cmq access explain USER SendMessage QUEUE" + a.flag()}
	if q := (adminapi.ExplainRequest{Account: a.Number, User: v.formValue("user"), Action: v.formValue("action"), Resource: v.formValue("resource"), From: v.formValue("from")}); q.Action != "" {
		v.Commands = []string{fmt.Sprintf("cmq access explain %s %s %s", shellQuote(q.User), shellQuote(q.Action), shellQuote(q.Resource)) + formatFlags("client-ip", q.From) + a.flag()}
		data.Answer = v.askWhy(&q)
	}
	return v.renderPage("explain", v.t("tab.explain"), data)
}

// explainOwn lets every user ask about the key that it has signed in with.
func (v *pageRequest) explainOwn() error {
	data := &explainPage{Actions: actionNames()}
	v.Commands = []string{"cmq access explain SendMessage QUEUE"}
	if q := (adminapi.ExplainRequest{Key: v.Key, Action: v.formValue("action"), Resource: v.formValue("resource"), From: v.formValue("from")}); q.Action != "" {
		v.Commands = []string{"cmq access explain " + shellQuote(q.Action) + " " + shellQuote(q.Resource) + formatFlags("client-ip", q.From)}
		data.Answer = v.askWhy(&q)
	}
	return v.renderPage("explain", v.t("menu.why"), data)
}

// askWhy returns the answer to a question. After an error it sets v.Bad and returns nil.
func (v *pageRequest) askWhy(q *adminapi.ExplainRequest) *adminapi.ExplainResult {
	result, err := adminapi.ExplainAccess.Call(v.r.Context(), v.admin(), q)
	if err != nil {
		v.Bad = v.errorText(err)
		return nil
	}
	return &result
}

func actionNames() (names []string) {
	for do := frontend.CreateQueue; do < frontend.ActionEnd; do++ {
		names = append(names, do.String())
	}
	slices.Sort(names)
	return names
}
