package effects

import (
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func (w *world) admin() *adminapi.Client { return w.cluster(1).Node(1).AdminClient() }

func post[In, Out any](w *world, endpoint adminapi.Post[In, Out], in In) request {
	admin := w.admin()
	return func() error { return errorOf(endpoint.Call(w.ctx, admin, &in)) }
}

func (w *world) newUser() request {
	return post(w, adminapi.ChangeUser, adminapi.UserChange{Do: "create", User: w.name("user")})
}

func (w *world) newAccount() request {
	return post(w, adminapi.ChangeAccount, adminapi.AccountChange{Do: "create", Account: w.name("account")})
}

func (w *world) trustRule() adminapi.NewTrustRule {
	require.NoError(w.t, w.newUser()())
	return adminapi.NewTrustRule{User: w.name("user"), FromAccount: "1"}
}

func onTrustRule(do string) row {
	return func(w *world) request {
		rule := w.trustRule()
		rule.Disabled = do == "enable"
		id := must(adminapi.AddTrustRule.Call(w.ctx, w.admin(), &rule)).ID
		return post(w, adminapi.TrustRuleActions[do], adminapi.TrustRuleID{ID: id})
	}
}

func changeOfRule(externalID string) row {
	return func(w *world) request {
		rule := must(adminapi.AddTrustRule.Call(w.ctx, w.admin(), new(w.trustRule())))
		rule.ExternalID = externalID
		return post(w, adminapi.SetTrustRule, adminapi.TrustRuleChange{
			ID: rule.ID, TrustConditions: rule.TrustConditions, MaxDurationSeconds: 900, EndCredentials: true,
		})
	}
}

// mirrored starts two sites with a queue that is active at the first.
func (w *world) mirrored() (first, second *nodetest.Node) {
	w.singleUse = true
	first, second = w.pair()
	must(first.Router.CreateQueue(w.ctx, nodetest.Account, w.name("q"), api.QueueSettings{}))
	(&fixture.PartitionablePair{A: first, B: second}).AwaitHealthy(w.t)
	return first, second
}

// cutOff is like mirrored, and interrupts the link.
func (w *world) cutOff() (first, second *nodetest.Node) {
	first, second = w.mirrored()
	(&fixture.PartitionablePair{A: first, B: second}).Partition(w.t)
	return first, second
}

var forced = adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}

// uncertain leaves one message in the reconciliation report of the second site.
func (w *world) uncertain() {
	first, second := w.cutOff()
	must(first.Calls().Send(w.ctx, nodetest.Account, w.name("q"), [][]byte{{'m'}}, 0))
	second.MustSwitch(w.t, forced, second)
	nodetest.Heal(first.Machine)
	nodetest.Await(w.t, func() bool { return first.MirrorOf(w.ctx, w.name("q")).Role == api.MirrorStandby })
}

var adminRows = map[string]row{
	adminapi.ChangeUser.Path:                    (*world).newUser,
	adminapi.ChangeAccount.Path:                 (*world).newAccount,
	adminapi.ChangeAccount.Path + ", two sites": atSecondSite((*world).newAccount),
	adminapi.ChangeKey.Path: func(w *world) request {
		return post(w, adminapi.ChangeKey, adminapi.KeyChange{Do: "create"})
	},
	adminapi.AddTrustRule.Path:                func(w *world) request { return post(w, adminapi.AddTrustRule, w.trustRule()) },
	adminapi.EnableTrustRule.Path:             onTrustRule("enable"),
	adminapi.DisableTrustRule.Path:            onTrustRule("disable"),
	adminapi.ResetTrustRule.Path:              onTrustRule("reset"),
	adminapi.DeleteTrustRule.Path:             onTrustRule("delete"),
	adminapi.SetTrustRule.Path + ", in place": changeOfRule(""),
	adminapi.SetTrustRule.Path + ", replace":  changeOfRule("narrower"),
	adminapi.BlockSubject.Path: func(w *world) request {
		return post(w, adminapi.BlockSubject, adminapi.SubjectBlock{Subject: w.name("s")})
	},
	adminapi.UnblockSubject.Path: func(w *world) request {
		block := adminapi.SubjectBlock{Subject: w.name("s")}
		require.NoError(w.t, post(w, adminapi.BlockSubject, block)())
		return post(w, adminapi.UnblockSubject, block)
	},
	adminapi.ChangePolicy.Path: func(w *world) request {
		const document = `{"version":"2.0","statement":[{"effect":"allow","action":"*","resource":"*"}]}`
		return post(w, adminapi.ChangePolicy, adminapi.PolicyChange{Do: "import", Name: w.name("p"), Document: document})
	},
	adminapi.ChangeShare.Path: func(w *world) request {
		require.NoError(w.t, w.newAccount()())
		share := adminapi.Share{Queue: w.filled(1).Name(), With: w.name("account"), As: "shared", Preset: "producer"}
		return post(w, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
	},
	adminapi.ChangeAlarms.Path: func(w *world) request {
		silence := api.Silence{Match: w.name("q"), Until: time.Now().Add(time.Hour)}
		return post(w, adminapi.ChangeAlarms, adminapi.AlarmChange{Do: adminapi.Silence, Silence: silence})
	},
	adminapi.ChangeNode.Path + ", add": func(w *world) request {
		return post(w, adminapi.ChangeNode, adminapi.NodeChange{Do: "add"})
	},
	adminapi.ChangeNode.Path + ", drain": func(w *world) request {
		w.singleUse = true
		w.cluster(2)
		return post(w, adminapi.ChangeNode, adminapi.NodeChange{Do: "drain", Node: 2, Force: true})
	},
	adminapi.RecordBackup.Path: func(w *world) request {
		w.singleUse = true
		w.cluster(2)
		return post(w, adminapi.RecordBackup, adminapi.BackupReport{Run: 1})
	},
	adminapi.SetReplicas.Path: func(w *world) request {
		w.singleUse = true
		w.cluster(5)
		return post(w, adminapi.SetReplicas, adminapi.ReplicasChange{Replicas: 5})
	},
	adminapi.ChangePlacement.Path: func(w *world) request {
		w.cluster(2)
		must(w.sdk().CreateQueue(w.ctx, w.name("q"), client.Settings{}))
		queue := adminapi.Subject{Name: w.name("q")}
		return post(w, adminapi.ChangePlacement, adminapi.PlacementChange{Subject: queue, Do: "split", Pin: true})
	},

	adminapi.ChangeLink.Path + ", join": func(w *world) request {
		w.singleUse = true
		code := w.startSite(1).Node(1).MustChangeLink(w.t, adminapi.LinkChange{Do: adminapi.Invite}).Code
		w.startSite(1)
		return post(w, adminapi.ChangeLink, adminapi.LinkChange{Do: adminapi.Join, Code: code})
	},
	adminapi.ChangeLink.Path + ", pause": func(w *world) request {
		w.mirrored()
		return post(w, adminapi.ChangeLink, adminapi.LinkChange{Do: adminapi.Pause})
	},
	adminapi.ChangeLink.Path + ", unlink": func(w *world) request {
		_, second := w.cutOff()
		second.MustSwitch(w.t, forced, second)
		return post(w, adminapi.ChangeLink, adminapi.LinkChange{Do: adminapi.Unlink, OperatorConfirmed: true})
	},
	adminapi.ChangeWitness.Path: func(w *world) request {
		w.mirrored()
		return post(w, adminapi.ChangeWitness, *nodetest.StartWitness(w.t).Change())
	},
	adminapi.DeclareStandalone.Path: func(w *world) request {
		w.cutOff()
		slices.Reverse(w.sites)
		return post(w, adminapi.DeclareStandalone, adminapi.Standalone{OperatorConfirmed: true})
	},
	adminapi.StartSwitch.Path: func(w *world) request {
		w.cutOff()
		return post(w, adminapi.StartSwitch, forced)
	},
	adminapi.ActionSwitchSite.Path: func(w *world) request {
		w.mirrored()
		return post(w, adminapi.ActionSwitchSite, adminapi.SwitchSite{To: "site-2"})
	},
	adminapi.ActionReturnSite.Path: func(w *world) request {
		first, second := w.mirrored()
		first.MustSwitch(w.t, adminapi.SwitchChange{To: "site-2"}, first)
		(&fixture.PartitionablePair{A: first, B: second}).AwaitHealthy(w.t)
		return post(w, adminapi.ActionReturnSite, adminapi.ReturnSite{})
	},
	adminapi.ActionSettleUncertain.Path: func(w *world) request {
		w.uncertain()
		lost := adminapi.ReportQuery{Kinds: []api.DiscrepancyKind{api.OnlyAtOldSite}}
		return post(w, adminapi.ActionSettleUncertain, adminapi.SettleUncertain{Settle: api.Restored, ReportQuery: lost})
	},
	adminapi.ReconcileSites.Path: func(w *world) request {
		w.uncertain()
		slices.Reverse(w.sites)
		restore := &api.Reconcile{Settle: api.Restored}
		return post(w, adminapi.ReconcileSites, adminapi.Reconcile{OtherSite: true, Entries: restore})
	},
}
