package importer

import (
	"context"
	"io"
	"os"
	"time"
)

// maxInputWait is how long a message waits for further input that could share its request.
const maxInputWait = 100 * time.Millisecond

// pausingReader reads an input that may be slow, such as a pipe from tail -f. Whenever its reads have waited for
// maxInputWait in total, it calls onPause. Read returns only after that call, so onPause may use the reader's state.
type pausingReader struct {
	r       io.Reader
	cancel  context.CancelFunc // ends the reads of r
	onPause func() error       // an error ends the input
	waited  time.Duration
}

// newPausingReader returns the reader that open returns for input, as a pausingReader if input can pause. Its reads
// must end with the context that open gets.
func newPausingReader(
	ctx context.Context, input io.Reader, open func(context.Context) io.Reader, onPause func() error,
) io.Reader {
	if !canPause(input) {
		return open(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	return &pausingReader{r: open(ctx), cancel: cancel, onPause: onPause}
}

// canPause reports whether a read may wait for another program or a person. It does not for a regular file or memory.
func canPause(input io.Reader) bool {
	if f, ok := input.(*os.File); ok {
		info, err := f.Stat()
		return err != nil || !info.Mode().IsRegular()
	}
	_, isComplete := input.(io.Seeker)
	return !isComplete
}

func (p *pausingReader) Read(b []byte) (int, error) {
	begun, done := time.Now(), make(chan struct{})
	timer := time.AfterFunc(maxInputWait-p.waited, func() {
		defer close(done)
		if p.onPause() != nil {
			p.cancel()
		}
	})
	n, err := p.r.Read(b)
	p.waited += time.Since(begun)
	if !timer.Stop() {
		<-done
		p.waited = 0
	}
	return n, err
}
