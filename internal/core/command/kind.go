package command

import (
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/codec"
)

// kind is what a log can have under a number.
type kind struct {
	name string // for people who read a log
	new  func() cmq.Call
}

// kinds has each kind of call at the place that is its number in the log. The numbers are part of the format and are never reused.
var kinds = [...]kind{
	1:  {"send", cmq.KindSend.New},
	2:  {"receive", cmq.KindReceive.New},
	3:  {"delete", cmq.KindDelete.New},
	4:  {"release", cmq.KindRelease.New},
	5:  {"rewind", func() cmq.Call { return new(Rewind) }},
	6:  {"clear", cmq.KindClear.New},
	7:  {"expire", func() cmq.Call { return new(Expire) }},
	8:  {"open", cmq.KindOpenShard.New},
	9:  {"set", cmq.KindSetShard.New},
	10: {"drop", cmq.KindDropShard.New},
	11: {"transfer", cmq.KindTransfer.New},
	12: {"forget", cmq.KindForget.New},
	13: {"relock", cmq.KindChangeVisibility.New},
	14: {"prepare", cmq.KindPrepare.New},
	15: {"decide", cmq.KindDecide.New},
	16: {"ask", func() cmq.Call { return new(Ask) }},
	17: {"open session", cmq.KindOpenSession.New},
	18: {"publish", cmq.KindPublish.New},
	19: {"move", cmq.KindMove.New},
	20: {"spread", cmq.KindSpread.New},
	21: {"raise", cmq.KindRaise.New},
	22: {"set clock", func() cmq.Call { return new(SetClock) }},
	23: {"fold", func() cmq.Call { return new(Fold) }},
	24: {"start job", func() cmq.Call { return new(StartJob) }},
	25: {"steer job", func() cmq.Call { return new(SteerJob) }},
	26: {"pick", func() cmq.Call { return new(Pick) }},
	27: {"take back", func() cmq.Call { return new(TakeBack) }},
	28: {"give up", cmq.KindGiveUp.New},

	returned: {"return", cmq.KindTransfer.New},
	headed:   {"publish", cmq.KindPublish.New},

	31:            {"weigh", func() cmq.Call { return new(Weigh) }},
	32:            {"hand over", cmq.KindHandover.New},
	33:            {"piece", func() cmq.Call { return new(Piece) }},
	34:            {"stage", func() cmq.Call { return new(Stage) }},
	35:            {"install", func() cmq.Call { return new(Install) }},
	36:            {"take over", func() cmq.Call { return new(TakeOver) }},
	37:            {"twin", cmq.KindTwin.New},
	38:            {"trail", func() cmq.Call { return new(Trailing) }},
	39:            {"discard", cmq.KindDiscard.New},
	joinedSend:    {"send", func() cmq.Call { return &cmq.Send{Joined: true} }},
	joinedReceive: {"receive", func() cmq.Call { return &cmq.Receive{Joined: true} }},
	joinedDelete:  {"delete", func() cmq.Call { return &cmq.Delete{Joined: true} }},
}

// Calls that have more than the one with the lower number.
const (
	returned = 29 // a Transfer with Returned, from level MovesMessages on
	headed   = 30 // a Publish with Headers, which filters read, from level HasHeaders on

	joinedSend, joinedReceive, joinedDelete = 40, 41, 42 // calls that are Joined, from level JoinsRequests on
)

// numbers has the number of each kind of call.
var numbers = func() (of [256]byte) {
	for n := range kinds {
		if n > 0 && n != returned && n != headed && !cmq.IsJoined(kinds[n].new()) {
			of[kinds[n].new().Kind()] = byte(n)
		}
	}
	return of
}()

// Number is that of the operation's kind in the log.
func (op *Op) Number() byte {
	switch c := op.Call.(type) {
	case *cmq.Send:
		if c.Joined {
			return joinedSend
		}
	case *cmq.Receive:
		if c.Joined {
			return joinedReceive
		}
	case *cmq.Delete:
		if c.Joined {
			return joinedDelete
		}
	case *cmq.Transfer:
		if c.Returned > 0 {
			return returned
		}
	case *cmq.Publish:
		if len(c.Headers) > 0 {
			return headed
		}
	}
	return numbers[op.Call.Kind()]
}

// more lists what an operation has in front of the rest that the one with the lower number lacks.
func (op *Op) more(f *codec.Form, number byte) {
	switch number {
	case returned:
		most(f, &op.Call.(*cmq.Transfer).Returned)
	case headed:
		bodies(f, &op.Call.(*cmq.Publish).Headers)
	}
}

// Name is what the operation is called for people who read a log.
func (op *Op) Name() string { return kinds[op.Number()].name }

// The kinds of calls that no node puts to another. They are written nowhere.
const (
	kindRewind = cmq.KindEnd + iota
	kindExpire
	kindAsk
	kindSetClock
	kindFold
	kindStartJob
	kindSteerJob
	kindPick
	kindTakeBack
	kindWeigh
	kindPiece
	kindStage
	kindInstall
	kindTakeOver
	kindTrailing
)

// Kind implements cmq.Call.
func (*Rewind) Kind() cmq.Kind   { return kindRewind }
func (*Expire) Kind() cmq.Kind   { return kindExpire }
func (*Ask) Kind() cmq.Kind      { return kindAsk }
func (*SetClock) Kind() cmq.Kind { return kindSetClock }
func (*Fold) Kind() cmq.Kind     { return kindFold }
func (*StartJob) Kind() cmq.Kind { return kindStartJob }
func (*SteerJob) Kind() cmq.Kind { return kindSteerJob }
func (*Pick) Kind() cmq.Kind     { return kindPick }
func (*TakeBack) Kind() cmq.Kind { return kindTakeBack }
func (*Weigh) Kind() cmq.Kind    { return kindWeigh }
func (*Piece) Kind() cmq.Kind    { return kindPiece }
func (*Stage) Kind() cmq.Kind    { return kindStage }
func (*Install) Kind() cmq.Kind  { return kindInstall }
func (*Trailing) Kind() cmq.Kind { return kindTrailing }
func (*TakeOver) Kind() cmq.Kind { return kindTakeOver }
