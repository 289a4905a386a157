package command

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// hasCaller is set in the kind byte of an operation that names its caller (from featureTracing on). The kind is then followed by
// the caller's number within the batch, counted from 0. The first use of a number is followed by the caller's text.
const hasCaller = 0x80

// recentCallers is how many of the latest callers a builder searches. An older caller is written again under a new number.
const recentCallers = 32

// writeKind writes the beginning of an operation: its kind and, if there is one, its caller.
func (b *Builder) writeKind(f *codec.Form, number byte, by api.Caller) {
	if by == "" || b.header.Level < featureTracing {
		f.Out = append(f.Out, number)
		return
	}
	f.Out = append(f.Out, number|hasCaller)
	first := max(len(b.callers)-recentCallers, 0)
	if i := slices.Index(b.callers[first:], by); i >= 0 {
		f.Out = codec.AppendInt(f.Out, int64(first+i))
		return
	}
	f.Out = codec.AppendText(codec.AppendInt(f.Out, int64(len(b.callers))), string(by))
	b.callers = append(b.callers, by)
}

// readCaller reads the caller that follows a kind with hasCaller. A caller that had the same number in the previous batch is reused
// without allocation, which is the usual case.
func (o *Ops) readCaller() api.Caller {
	i, known := int(o.f.UpTo(uint64(o.callers))), &o.reader.callers
	if i == o.callers {
		o.callers++
		if i == len(*known) {
			*known = append(*known, "")
		}
		if text := o.f.Reader.Bytes(); string(text) != string((*known)[i]) {
			(*known)[i] = api.Caller(text)
		}
	}
	return (*known)[i]
}
