package server

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// bindEndpoints binds each endpoint of the table to its handler. The compiler checks the types of requests and responses, and a test
// checks that no endpoint is missing.
func (s *Server) bindEndpoints(cfg *Config) {
	n := &cfg.Node
	placement := &placementHandlers{n, cfg.Placement}

	diagnostics := &diagnosticsHandlers{n, cfg.Diagnostics, placement.slowRelocations, cfg.Membership.compareSettings, s.auth}
	s.bindHTTP(adminapi.GetLiveness.Route, diagnostics.serveLiveness)
	s.bindHTTP(adminapi.GetReadiness.Route, cfg.Diagnostics.Readiness)
	s.bindHTTP(adminapi.GetMetrics.Route, cfg.Diagnostics.Metrics)
	s.bindHTTP(adminapi.GetQueueMetrics.Route, cfg.Diagnostics.QueueMetrics)
	s.bindHTTP(adminapi.GetState.Route, diagnostics.serveState)
	bindGet(s, adminapi.GetSlowRequests, diagnostics.slowRequests)
	bindGet(s, adminapi.GetCopyProgress, placement.copyProgress)
	s.bindHTTP(adminapi.Relay.Route, s.serveRelay)

	bindGet(s, adminapi.GetProgramName, programName)
	if profiles := cfg.Diagnostics.Profiles; profiles.Index != nil {
		s.bindHTTP(adminapi.GetProfiles.Route, profiles.Index)
		s.bindHTTP(adminapi.GetCPUProfile.Route, profiles.CPU)
		s.bindHTTP(adminapi.GetSymbols.Route, profiles.Symbol)
		s.bindHTTP(adminapi.GetExecutionTrace.Route, profiles.Trace)
	}
	if cfg.Dev.Status != nil {
		s.bindDev(&cfg.Dev)
	}

	access := &accessHandlers{n, cfg.Access, cfg.Auth.IsAdministrator}
	bindGet(s, adminapi.ListKeys, syncedRead(n, access.listKeys))
	bindPost(s, adminapi.ChangeKey, revoking(n, access.changeKey))
	bindGet(s, adminapi.ListTrustRules, syncedRead(n, access.listTrustRules))
	bindPost(s, adminapi.AddTrustRule, synced(n, access.addTrustRule))
	bindPost(s, adminapi.SetTrustRule, synced(n, access.setTrustRule))
	bindGet(s, adminapi.ListBlocks, syncedRead(n, access.listBlocks))
	bindPost(s, adminapi.BlockSubject, synced(n, access.blockSubject))
	bindPost(s, adminapi.UnblockSubject, synced(n, access.unblockSubject))
	for do, endpoint := range adminapi.TrustRuleActions {
		bindPost(s, endpoint, revoking(n, func(ctx context.Context, rule *adminapi.TrustRuleID) (adminapi.TrustRule, error) {
			return access.changeTrustRule(ctx, do, rule.ID)
		}))
	}
	bindGet(s, adminapi.ListAccounts, syncedRead(n, access.listAccounts))
	bindPost(s, adminapi.ChangeAccount, revoking(n, access.changeAccount))
	bindGet(s, adminapi.ListUsers, syncedRead(n, access.listUsers))
	bindPost(s, adminapi.ChangeUser, revoking(n, access.changeUser))
	bindGet(s, adminapi.ListPolicies, syncedRead(n, access.listPolicies))
	bindPost(s, adminapi.ChangePolicy, synced(n, access.changePolicy))
	bindGet(s, adminapi.ListShares, syncedRead(n, access.listShares))
	bindPost(s, adminapi.ChangeShare, revoking(n, access.changeShare))
	bindPost(s, adminapi.ExplainAccess, synced(n, access.explainAccess))
	bindGet(s, adminapi.GetCaller, access.getCaller)
	bindPost(s, adminapi.ResolveAddress, synced(n, access.resolveAddress))

	membership := &membershipHandlers{
		Node: n, Membership: cfg.Membership, localState: cfg.Diagnostics.collectState, reservedMu: make(chan struct{}, 1), reservedIDs: map[string]api.NodeID{},
		checkRestart: cfg.Diagnostics.CheckRestart,
	}
	bindGet(s, adminapi.ListNodes, membership.listNodes)
	bindPostWithQuery(s, adminapi.ChangeNode, membership.changeNode)
	bindPost(s, adminapi.SetReplicas, membership.setReplicas)
	bindGet(s, adminapi.GetNodeConfig, membership.nodeConfig)
	bindGet(s, adminapi.CanStop, membership.canStop)

	maintenance := &maintenanceHandlers{Node: n, Maintenance: cfg.Maintenance, collectSettings: membership.CollectSettings}
	bindGet(s, adminapi.GetEncryption, maintenance.getEncryption)
	bindPost(s, adminapi.Reencrypt, maintenance.reencrypt)
	bindPost(s, adminapi.AbandonKey, maintenance.abandonKey)
	bindGet(s, adminapi.GetLevels, maintenance.getLevels)
	bindPost(s, adminapi.FinalizeUpgrade, maintenance.finalizeUpgrade)
	bindGet(s, adminapi.GetBackupInfo, maintenance.getBackupInfo)
	bindPost(s, adminapi.RecordBackup, maintenance.recordBackup)
	bindPostWithQuery(s, adminapi.ReadReplica, maintenance.readReplica)

	bindGet(s, adminapi.GetPlacement, syncedRead(n, placement.getPlacement))
	bindPost(s, adminapi.ChangePlacement, synced(n, placement.changePlacement))
	bindGet(s, adminapi.ListRelocations, syncedRead(n, placement.listRelocations))
	bindGet(s, adminapi.AwaitRelocation, syncedRead(n, placement.awaitRelocation))
	bindGet(s, adminapi.PlanEvacuation, syncedRead(n, placement.planEvacuation))
	bindGet(s, adminapi.GetPlan, syncedRead(n, placement.getPlan))

	monitoring := &monitoringHandlers{n, cfg.Monitoring}
	bindGet(s, adminapi.ListAlarms, syncedRead(n, monitoring.listAlarms))
	bindPost(s, adminapi.ChangeAlarms, synced(n, monitoring.changeAlarms))
	bindGet(s, adminapi.ListAlarmEvents, syncedRead(n, monitoring.listAlarmEvents))
	bindPost(s, adminapi.QueryHistory, monitoring.queryHistory)

	ledgers := &ledgerHandlers{n}
	bindGet(s, adminapi.GetUsage, ledgers.getUsage)
	bindGet(s, adminapi.GetAuditLog, ledgers.getAuditLog)
	bindGet(s, adminapi.ListAuditRecords, syncedRead(n, ledgers.listAuditRecords))

	sites := &cfg.Sites
	bindGet(s, adminapi.GetSiteStatus, sites.getStatus)
	bindPost(s, adminapi.ChangeLink, synced(n, byValue(sites.ChangeLink)))
	bindGet(s, adminapi.GetSwitch, syncedRead(n, sites.getSwitch))
	bindPost(s, adminapi.StartSwitch, synced(n, byValue(sites.StartSwitch)))
	bindPost(s, adminapi.DeclareStandalone, synced(n, byValue(sites.DeclareStandalone)))
	bindPost(s, adminapi.ChangeWitness, synced(n, byValue(sites.ChangeWitness)))
	bindPost(s, adminapi.ReconcileSites, synced(n, sites.Reconcile))
	bindPost(s, adminapi.ActionDescribeSites, sites.describe)
	bindPost(s, adminapi.ActionSwitchSite, synced(n, byValue(sites.SwitchSite)))
	bindPost(s, adminapi.ActionReturnSite, synced(n, byValue(sites.ReturnSite)))
	bindPost(s, adminapi.ActionListUncertain, synced(n, sites.ListUncertain))
	bindPost(s, adminapi.ActionSettleUncertain, synced(n, sites.SettleUncertain))
}
