package cmq

// Kind numbers the calls. The numbers are part of what nodes say to each other.
type Kind uint8

// The kinds, each that of the type with its name.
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
	KindDeadList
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
	KindAttend
	KindTestDelivery
	KindRaise
	KindPeek
	KindJob
	KindListLoads
	KindGiveUp
	KindListReplicas
	KindReportUsage
	KindAskReplica
	KindReadMeters
	KindReadTrace

	KindEnd // one more than the last kind
)

// traits is what the way to a leader has to know of a kind.
type traits struct {
	// new makes an empty call, to be read into.
	new func() Call
	// repeatable: a second time does no harm when nobody knows whether the first was carried out, and even if that is carried out
	// after the second.
	repeatable bool
	// once: what a request asks for can be done only once, so a repetition may be refused because of the first attempt.
	once bool
	// since is the first level at which every node knows the kind, if that is not the first of all: one of release 0.1.0 that is asked
	// says only that it cannot read the request.
	since Level
}

var kinds = [KindEnd]traits{
	// These only read.
	KindStatus:       {new: empty[Status], repeatable: true},
	KindDeadList:     {new: empty[DeadList], repeatable: true},
	KindListPrepared: {new: empty[ListPrepared], repeatable: true},
	KindPeek:         {new: empty[Peek], repeatable: true, since: Level2},
	KindListLoads:    {new: empty[ListLoads], repeatable: true, since: CountsByQueue},
	KindListReplicas: {new: empty[ListReplicas], repeatable: true, since: ChangesMembers},
	KindAskReplica:   {new: empty[AskReplica], repeatable: true, since: ChangesMembers},
	KindReadMeters:   {new: empty[ReadMeters], repeatable: true, since: CountsUse},
	KindReadTrace:    {new: empty[ReadTrace], repeatable: true, since: Traces},
	// These look at versions, ids and numbers that never come back.
	KindOpenShard: {new: empty[OpenShard], repeatable: true},
	KindSetShard:  {new: empty[SetShard], repeatable: true},
	KindDropShard: {new: empty[DropShard], repeatable: true},
	KindTransfer:  {new: empty[Transfer], repeatable: true},
	KindMove:      {new: empty[Move], repeatable: true},
	KindSpread:    {new: empty[Spread], repeatable: true},
	KindForget:    {new: empty[Forget], repeatable: true},
	KindRaise:     {new: empty[Raise], repeatable: true},
	KindJob:       {new: empty[Job], repeatable: true, since: MovesMessages},
	// A handle and a decision work once, so one that comes late finds nothing; a lock that is moved late is still held by who asked.
	KindDelete:           {new: empty[Delete], repeatable: true, once: true},
	KindRelease:          {new: empty[Release], repeatable: true, once: true},
	KindChangeVisibility: {new: empty[ChangeVisibility], repeatable: true, once: true},
	KindGiveUp:           {new: empty[GiveUp], repeatable: true, once: true, since: TellsDeaths},
	KindDecide:           {new: empty[Decide], repeatable: true, once: true},
	// What was received unseen is hidden until its locks end, as if the client had not got the reply; queries that were counted unseen
	// are put again when their interval is over.
	KindReceive: {new: empty[Receive], repeatable: true},
	KindQueries: {new: empty[Queries], repeatable: true},
	// These say the same as the next ones will.
	KindAttend:      {new: empty[Attend], repeatable: true},
	KindReportUsage: {new: empty[ReportUsage], repeatable: true, since: ChangesMembers},
	// A second one would store messages twice (Send without a session, Prepare, Publish), fence off the session that the first opened,
	// or undo what came after the first one's answer (Clear, Rewind); a command to the controller may be refused because of itself.
	KindSend:         {new: empty[Send]},
	KindPrepare:      {new: empty[Prepare]},
	KindPublish:      {new: empty[Publish]},
	KindOpenSession:  {new: empty[OpenSession]},
	KindClear:        {new: empty[Clear]},
	KindRewind:       {new: empty[Rewind]},
	KindMeta:         {new: empty[Meta]},
	KindTestDelivery: {new: empty[TestDelivery]},
}

func empty[T any, P interface {
	*T
	Call
}]() Call {
	return P(new(T))
}

// New makes an empty call of the kind; nil: there is no such kind.
func (k Kind) New() Call {
	if k >= KindEnd || kinds[k].new == nil {
		return nil
	}
	return kinds[k].new()
}

// Repeatable reports whether the request may be put again when nobody knows whether it was carried out. A session stores each send
// once, however often it is put.
func (r Request) Repeatable() bool {
	send, ok := r.Call.(*Send)
	return kinds[r.Call.Kind()].repeatable || ok && send.Session.ID != 0
}

// Once reports whether a repetition of the request may be refused because the first one was carried out.
func (r Request) Once() bool {
	change, ok := r.Call.(*ChangeVisibility)
	return kinds[r.Call.Kind()].once && (!ok || change.Lock <= 0)
}

// Since is the level that must be in force for the call to be understood wherever its leader is.
func (k Kind) Since() Level { return kinds[k].since }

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
func (*DeadList) Kind() Kind         { return KindDeadList }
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
func (*Attend) Kind() Kind           { return KindAttend }
func (*TestDelivery) Kind() Kind     { return KindTestDelivery }
func (*Job) Kind() Kind              { return KindJob }
func (*GiveUp) Kind() Kind           { return KindGiveUp }
func (*Raise) Kind() Kind            { return KindRaise }
func (*Peek) Kind() Kind             { return KindPeek }
func (*ListLoads) Kind() Kind        { return KindListLoads }
