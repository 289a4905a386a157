package main

import (
	"math/rand"
	"sync"
	"time"
)

// A body is text, because every system and protocol accepts text. It begins with the producer's id, the message's number and the
// send time, as hexadecimal digits. Random letters follow.
//
//	0               16              32              48
//	+---------------+---------------+---------------+---------
//	| producer      | number        | Unix ns       | letters
//	+---------------+---------------+---------------+---------
const (
	headSize = 48
	letters  = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
)

// noise returns the random letters from which all bodies are cut.
var noise = sync.OnceValue(func() []byte {
	text := make([]byte, 2<<20)
	rand.New(rand.NewSource(1)).Read(text)
	for i, b := range text {
		text[i] = letters[b%64]
	}
	return text
})

func (l *Load) newBody() []byte {
	b, text := make([]byte, l.Size), noise()
	copy(b, text[rand.Intn(len(text)-l.Size):])
	return b
}

// stamp writes the header of a body.
func stamp(b []byte, producer, number uint64, at time.Time) {
	putHex(b, producer)
	putHex(b[16:], number)
	putHex(b[32:], uint64(at.UnixNano()))
}

// readStamp reads the header of a body.
func readStamp(b []byte) (producer, number uint64, at time.Time) {
	return hexOf(b), hexOf(b[16:]), time.Unix(0, int64(hexOf(b[32:])))
}

func putHex(b []byte, v uint64) {
	for i := 15; i >= 0; i-- {
		b[i] = "0123456789abcdef"[v&15]
		v >>= 4
	}
}

func hexOf(b []byte) (v uint64) {
	for _, d := range b[:16] {
		d -= '0'
		if d > 9 {
			d -= 'a' - '0' - 10
		}
		v = v<<4 | uint64(d)
	}
	return v
}
