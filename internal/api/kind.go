package api

// Kind identifies the type of a Call. The numbers are part of the protocol between nodes and must not change.
type Kind uint8

// The kinds. Each is named after the type of its call.
const (
	KindSend Kind = iota + 1
	KindReceive
	KindDelete
	KindRelease
	KindRewind
	KindClear
	KindStatus
	KindOpenShard
	KindSetShard
	KindDropShard
	KindTransferList
	KindTransfer
	KindForget
	KindMeta
	KindChangeVisibility
	KindPrepare
	KindDecide
	KindQueries
	KindOpenSession
	KindPublish
	KindMove
	KindListPrepared
	KindSpread
	KindAgentHeartbeat
	KindTestDelivery
	KindRaiseLevel
	KindPeek
	KindJob
	KindListLoads
	KindDeadLetterNow
	_ // reserved: release 0.2.0 listed the replicas of a set with it
	KindReportUsage
	KindAskReplica
	KindReadMeters
	KindReadTrace

	KindHandover
	KindExport
	KindFollow
	KindWatch
	KindMirrorControl
	KindReplicate
	KindReadForReport
	KindDiscard
	KindListGroups
	KindChangeDelay
	KindChangeMessage
	KindChangeFailed
	KindReplay
	KindReplayPage
	KindEnd // one more than the last kind
)

// traits are the properties of a Kind that routing a request to a leader depends on.
type traits struct {
	// name is the result of Kind.String. The simulator uses it too. A few names differ from the name of the type.
	name string
	// new creates an empty call to decode into.
	new func() Call
	// clients is set if a client with the right permission may send the call to a queue or topic by name. All other kinds are
	// internal to the cluster.
	clients bool
	// logged is set if the call changes a data set through its log.
	logged bool
	// waits is set if a leader may hold the call until it has a result (a long poll).
	waits bool
	// repeatable is set if the call may be retried when its outcome is unknown, even if the first attempt is carried out after the
	// retry.
	repeatable bool
	// failsIfRepeated is set if the action can succeed only once, so a retry may be rejected because the first attempt succeeded.
	failsIfRepeated bool
	// since is the gate of a kind that is newer than FloorLevel, and otherwise 0. Callers must check it, because a node
	// that does not know a kind replies only that it cannot decode the request.
	since ClusterLevel
}

var kinds = [KindEnd]traits{
	// These only read.
	KindStatus:        {name: "Status", new: empty[Status], repeatable: true},
	KindTransferList:  {name: "DeadList", new: empty[TransferList], repeatable: true},
	KindListPrepared:  {name: "ListPrepared", new: empty[ListPrepared], clients: true, repeatable: true},
	KindPeek:          {name: "Peek", new: empty[Peek], clients: true, repeatable: true},
	KindListLoads:     {name: "ListLoads", new: empty[ListLoads], repeatable: true},
	KindAskReplica:    {name: "AskReplica", new: empty[AskReplica], repeatable: true},
	KindReadMeters:    {name: "ReadMeters", new: empty[ReadMeters], repeatable: true},
	KindWatch:         {name: "Watch", new: empty[Watch], waits: true, repeatable: true},
	KindReadTrace:     {name: "ReadTrace", new: empty[ReadTrace], repeatable: true},
	KindReadForReport: {name: "Recall", new: empty[ReadForReport], repeatable: true},
	KindListGroups:    {name: "ListGroups", new: empty[ListGroups], clients: true, repeatable: true},
	// These carry versions, ids or numbers that are never reused, so the leader recognizes a duplicate.
	KindOpenShard:     {name: "OpenShard", new: empty[OpenShard], logged: true, repeatable: true},
	KindSetShard:      {name: "SetShard", new: empty[SetShard], logged: true, repeatable: true},
	KindDropShard:     {name: "DropShard", new: empty[DropShard], logged: true, repeatable: true},
	KindTransfer:      {name: "Transfer", new: empty[Transfer], logged: true, repeatable: true},
	KindMove:          {name: "Move", new: empty[Move], logged: true, repeatable: true},
	KindSpread:        {name: "Spread", new: empty[Spread], logged: true, repeatable: true},
	KindForget:        {name: "Forget", new: empty[Forget], logged: true, repeatable: true},
	KindHandover:      {name: "Handover", new: empty[Handover], logged: true, repeatable: true},
	KindFollow:        {name: "Follow", new: empty[Follow], logged: true, repeatable: true},
	KindMirrorControl: {name: "Twin", new: empty[MirrorControl], logged: true, repeatable: true},
	KindReplicate:     {name: "Trail", new: empty[Replicate], logged: true, repeatable: true},
	KindDiscard:       {name: "Discard", new: empty[Discard], logged: true, repeatable: true},
	KindRaiseLevel:    {name: "Raise", new: empty[RaiseLevel], logged: true, repeatable: true},
	KindJob:           {name: "Job", new: empty[Job], clients: true, logged: true, repeatable: true},
	// A handle or a decision is valid only once, so a late duplicate has no effect. If a late duplicate changes a lock, the same
	// consumer still holds that lock.
	KindDelete:           {name: "Delete", new: empty[Delete], clients: true, logged: true, repeatable: true, failsIfRepeated: true},
	KindRelease:          {name: "Release", new: empty[Release], clients: true, logged: true, repeatable: true, failsIfRepeated: true},
	KindChangeVisibility: {name: "ChangeVisibility", new: empty[ChangeVisibility], clients: true, logged: true, repeatable: true, failsIfRepeated: true},
	KindDeadLetterNow:    {name: "GiveUp", new: empty[DeadLetterNow], clients: true, logged: true, repeatable: true, failsIfRepeated: true},
	KindDecide:           {name: "Decide", new: empty[Decide], clients: true, logged: true, repeatable: true, failsIfRepeated: true},
	// Messages of a lost reply stay hidden until their locks expire, as if the client had missed the reply. Queries of a lost reply
	// are counted, and are asked again after their interval.
	KindReceive: {name: "Receive", new: empty[Receive], clients: true, logged: true, waits: true, repeatable: true},
	KindQueries: {name: "Queries", new: empty[Queries], clients: true, logged: true, waits: true, repeatable: true},
	// These are periodic reports, which the next report replaces.
	KindAgentHeartbeat: {name: "Attend", new: empty[AgentHeartbeat], repeatable: true},
	KindReportUsage:    {name: "ReportUsage", new: empty[ReportUsage], repeatable: true},
	// These are not repeatable. A retry would store messages twice (Send without a session, Prepare, Publish), fence the session
	// that the first attempt opened, or undo changes made after the first attempt (Clear, Rewind, ChangeMessage). A controller command may be
	// rejected because of its own first attempt. The feed of an Export has already advanced.
	KindSend:          {name: "Send", new: empty[Send], clients: true, logged: true},
	KindPrepare:       {name: "Prepare", new: empty[Prepare], clients: true, logged: true},
	KindPublish:       {name: "Publish", new: empty[Publish], clients: true, logged: true},
	KindOpenSession:   {name: "OpenSession", new: empty[OpenSession], clients: true, logged: true},
	KindClear:         {name: "Clear", new: empty[Clear], clients: true, logged: true},
	KindRewind:        {name: "Rewind", new: empty[Rewind], clients: true, logged: true},
	KindChangeDelay:   {name: "ChangeDelay", new: empty[ChangeDelay], clients: true, logged: true},
	KindChangeMessage: {name: "ChangeMessage", new: empty[ChangeMessage], logged: true},
	KindReplay:        {name: "Replay", new: empty[Replay], logged: true},
	KindReplayPage:    {name: "ReplayPage", new: empty[ReplayPage], logged: true},
	KindChangeFailed:  {name: "ChangeFailed", new: empty[ChangeFailed], logged: true},
	KindExport:        {name: "Export", new: empty[Export]},
	KindMeta:          {name: "Meta", new: empty[Meta]},
	KindTestDelivery:  {name: "TestDelivery", new: empty[TestDelivery]},
}

func empty[T any, P interface {
	*T
	Call
}]() Call {
	return P(new(T))
}

// New returns an empty call of the kind, or nil if the kind is unknown.
func (k Kind) New() Call {
	if k.traits().new == nil {
		return nil
	}
	return kinds[k].new()
}

// traits returns the zero value for kinds from KindEnd on, which are log operations that nodes never send to each other.
func (k Kind) traits() (t traits) {
	if k < KindEnd {
		t = kinds[k]
	}
	return t
}

func (k Kind) String() string { return k.traits().name }

// ForClients reports whether a client may send this kind to a queue or topic by name.
func (k Kind) ForClients() bool { return k.traits().clients }

// Logged reports whether the kind changes a data set.
func (k Kind) Logged() bool { return k.traits().logged }

// Waits reports whether a leader may hold a call of this kind until it has a result.
func (k Kind) Waits() bool { return k.traits().waits }

// Repeatable reports whether the request may be retried when its outcome is unknown. A Send is repeatable if the shard deduplicates
// it: by its session, or because every message has a deduplication id. So is a Publish with such ids.
func (r Request) Repeatable() bool {
	switch c := r.Call.(type) {
	case *Send:
		return c.Session.ID != 0 || allHaveDedupIDs(c.Attributes)
	case *Publish:
		return c.FIFO || c.Session.Timed() || (c.DedupWindow > 0 && allHaveDedupIDs(c.Attributes))
	case *Receive: // a repetition would find the message locked by the first attempt
		if c.At != (Span{}) {
			return false
		}
	}
	return kinds[r.Call.Kind()].repeatable
}

// FailsIfRepeated reports whether a retry of the request may be rejected because the first attempt succeeded.
func (r Request) FailsIfRepeated() bool {
	change, ok := r.Call.(*ChangeVisibility)
	return kinds[r.Call.Kind()].failsIfRepeated && (!ok || change.Lock == 0 || change.DeadLetter)
}

// Since returns the level that must be in force before the call is sent, so that any leader understands it.
// It is 0 if FloorLevel has the kind.
func (k Kind) Since() ClusterLevel { return kinds[k].since }

// Kind implements Call.
func (*Send) Kind() Kind             { return KindSend }
func (*Receive) Kind() Kind          { return KindReceive }
func (*Delete) Kind() Kind           { return KindDelete }
func (*Release) Kind() Kind          { return KindRelease }
func (*Rewind) Kind() Kind           { return KindRewind }
func (*Clear) Kind() Kind            { return KindClear }
func (*Status) Kind() Kind           { return KindStatus }
func (*OpenShard) Kind() Kind        { return KindOpenShard }
func (*SetShard) Kind() Kind         { return KindSetShard }
func (*DropShard) Kind() Kind        { return KindDropShard }
func (*TransferList) Kind() Kind     { return KindTransferList }
func (*Transfer) Kind() Kind         { return KindTransfer }
func (*Forget) Kind() Kind           { return KindForget }
func (*Meta) Kind() Kind             { return KindMeta }
func (*ChangeVisibility) Kind() Kind { return KindChangeVisibility }
func (*Prepare) Kind() Kind          { return KindPrepare }
func (*Decide) Kind() Kind           { return KindDecide }
func (*Queries) Kind() Kind          { return KindQueries }
func (*OpenSession) Kind() Kind      { return KindOpenSession }
func (*Publish) Kind() Kind          { return KindPublish }
func (*Move) Kind() Kind             { return KindMove }
func (*ListPrepared) Kind() Kind     { return KindListPrepared }
func (*Spread) Kind() Kind           { return KindSpread }
func (*AgentHeartbeat) Kind() Kind   { return KindAgentHeartbeat }
func (*TestDelivery) Kind() Kind     { return KindTestDelivery }
func (*Job) Kind() Kind              { return KindJob }
func (*DeadLetterNow) Kind() Kind    { return KindDeadLetterNow }
func (*RaiseLevel) Kind() Kind       { return KindRaiseLevel }
func (*Peek) Kind() Kind             { return KindPeek }
func (*ListLoads) Kind() Kind        { return KindListLoads }
