package command

import "github.com/opencmq/cmq/internal/api"

// kind describes one kind of operation in the log.
type kind struct {
	name string // shown to people who inspect a log; released, so "piece", "twin" and "trail" keep their old names
	new  func() api.Call
}

// kinds is indexed by the number that a kind of operation has in the log. The numbers are part of the format and are never reused.
// They must be below 63; see hasTags.
var kinds = [...]kind{
	1:  {"send", api.KindSend.New},
	2:  {"receive", api.KindReceive.New},
	3:  {"delete", api.KindDelete.New},
	4:  {"release", api.KindRelease.New},
	5:  {"rewind", func() api.Call { return new(Rewind) }},
	6:  {"clear", api.KindClear.New},
	7:  {"expire", func() api.Call { return new(Expire) }},
	8:  {"open", api.KindOpenShard.New},
	9:  {"set", api.KindSetShard.New},
	10: {"drop", api.KindDropShard.New},
	11: {"transfer", api.KindTransfer.New},
	12: {"forget", api.KindForget.New},
	13: {"relock", api.KindChangeVisibility.New},
	14: {"prepare", api.KindPrepare.New},
	15: {"decide", api.KindDecide.New},
	16: {"ask", func() api.Call { return new(RecordQueries) }},
	17: {"open session", api.KindOpenSession.New},
	18: {"publish", api.KindPublish.New},
	19: {"move", api.KindMove.New},
	20: {"spread", api.KindSpread.New},
	21: {"raise", api.KindRaiseLevel.New},
	22: {"set clock", func() api.Call { return new(SetClock) }},
	23: {"fold", func() api.Call { return new(Fold) }},
	24: {"start job", func() api.Call { return new(StartJob) }},
	25: {"steer job", func() api.Call { return new(SetJobState) }},
	26: {"pick", func() api.Call { return new(Pick) }},
	27: {"take back", func() api.Call { return new(Reclaim) }},
	28: {"give up", api.KindDeadLetterNow.New},

	transferWithReturned: {"return", api.KindTransfer.New},
	publishWithHeaders:   {"publish", api.KindPublish.New},

	31:            {"weigh", func() api.Call { return new(CorrectUsage) }},
	32:            {"hand over", api.KindHandover.New},
	33:            {"piece", func() api.Call { return new(FeedHeader) }},
	34:            {"stage", func() api.Call { return new(Stage) }},
	35:            {"install", func() api.Call { return new(Install) }},
	36:            {"take over", func() api.Call { return new(TakeOver) }},
	37:            {"twin", api.KindMirrorControl.New},
	38:            {"trail", func() api.Call { return new(MirrorHeader) }},
	39:            {"discard", api.KindDiscard.New},
	joinedSend:    {"send", func() api.Call { return &api.Send{Joined: true} }},
	joinedReceive: {"receive", func() api.Call { return &api.Receive{Joined: true} }},
	joinedDelete:  {"delete", func() api.Call { return &api.Delete{Joined: true} }},

	sendWithDelays:     {"send", api.KindSend.New},
	receiveWithOptions: {"receive", api.KindReceive.New},
	deleteWithReceipts: {"delete", api.KindDelete.New},
	changeWithReceipts: {"relock", api.KindChangeVisibility.New},
	publishWithOptions: {"publish", api.KindPublish.New},

	48: {"set wall offset", func() api.Call { return new(SetWallOffset) }},
	49: {"set discards", func() api.Call { return new(SetDiscards) }},
	50: {"change delay", api.KindChangeDelay.New},
	51: {"change message", api.KindChangeMessage.New},
	52: {"fail", func() api.Call { return new(Fail) }},
	53: {"change failed", api.KindChangeFailed.New},
	54: {"replay", api.KindReplay.New},
	55: {"replay page", api.KindReplayPage.New},
	56: {"stage shared", func() api.Call { return new(StageShared) }},
	57: {"share messages", func() api.Call { return new(ShareMessages) }},
}

// numbers maps an api.Kind to its number in the log, ignoring the variants.
var numbers = func() (of [256]byte) {
	for n := len(kinds) - 1; n > 0; n-- { // the lowest number of a kind remains
		of[kinds[n].new().Kind()] = byte(n)
	}
	return of
}()

// Name returns the name of the operation for people who inspect a log.
func (op *Op) Name() string { return kinds[op.Number()].name }

// The api.Kind values of calls that exist only in the log. Nodes never send these calls to each other, and the values are not
// stored.
const (
	kindRewind = api.KindEnd + iota
	kindExpire
	kindRecordQueries
	kindSetClock
	kindFold
	kindStartJob
	kindSetJobState
	kindPick
	kindReclaim
	kindCorrectUsage
	kindFeedHeader
	kindStage
	kindInstall
	kindTakeOver
	kindMirrorHeader
	kindSetWallOffset
	kindSetDiscards
	kindFail
	kindStageShared
	kindShareMessages
)

// Kind implements api.Call.
func (*Rewind) Kind() api.Kind        { return kindRewind }
func (*Expire) Kind() api.Kind        { return kindExpire }
func (*RecordQueries) Kind() api.Kind { return kindRecordQueries }
func (*SetClock) Kind() api.Kind      { return kindSetClock }
func (*SetWallOffset) Kind() api.Kind { return kindSetWallOffset }
func (*Fold) Kind() api.Kind          { return kindFold }
func (*StartJob) Kind() api.Kind      { return kindStartJob }
func (*SetJobState) Kind() api.Kind   { return kindSetJobState }
func (*Pick) Kind() api.Kind          { return kindPick }
func (*Reclaim) Kind() api.Kind       { return kindReclaim }
func (*CorrectUsage) Kind() api.Kind  { return kindCorrectUsage }
func (*FeedHeader) Kind() api.Kind    { return kindFeedHeader }
func (*Stage) Kind() api.Kind         { return kindStage }
func (*StageShared) Kind() api.Kind   { return kindStageShared }
func (*ShareMessages) Kind() api.Kind { return kindShareMessages }
func (*Install) Kind() api.Kind       { return kindInstall }
func (*MirrorHeader) Kind() api.Kind  { return kindMirrorHeader }
func (*TakeOver) Kind() api.Kind      { return kindTakeOver }
func (*SetDiscards) Kind() api.Kind   { return kindSetDiscards }
