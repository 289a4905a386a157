package link

import (
	"github.com/klauspost/compress/zstd"
)

const (
	// compressFrom is the size from which a message is compressed. Smaller ones gain a packet or two, and would lose time.
	compressFrom = 4 << 10
	// window is how far zstd looks back, and about what each side of a bundle keeps for it.
	window = 1 << 20
)

// compressor belongs to one direction of one bundle, so that no way waits for another. It takes memory when it is first used.
type compressor struct {
	encoder *zstd.Encoder
	decoder *zstd.Decoder
}

// compress gives what is to be sent of a body, and the flags that say so.
func (c *compressor) compress(body []byte) ([]byte, byte) {
	if len(body) < compressFrom {
		return body, 0
	}
	if c.encoder == nil {
		c.encoder = must(zstd.NewWriter(nil,
			zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window), zstd.WithEncoderCRC(false)))
	}
	if less := c.encoder.EncodeAll(body, make([]byte, 0, len(body)/2)); len(less) < len(body) {
		return less, flagCompressed
	}
	return body, 0
}

func (c *compressor) expand(body []byte) ([]byte, error) {
	if c.decoder == nil {
		c.decoder = must(zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxMessage)))
	}
	return c.decoder.DecodeAll(body, nil)
}

// must is for what fails only with wrong constants.
func must[T any](v T, err error) T {
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return v
}
