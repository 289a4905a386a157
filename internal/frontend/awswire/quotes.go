package awswire

import (
	"encoding/binary"
	"slices"
)

// A message that is itself JSON has a quote every few bytes. These functions add and remove the backslashes of eight bytes at a time,
// without a branch for each quote. They stop before any other escape, and may stop up to seven bytes earlier.

// places has the number i in its byte i.
const places = 0x0706050403020100

// addBackslashes appends a prefix of text that is printable ASCII, with its quotes and backslashes escaped. n is the prefix's length.
func addBackslashes(out []byte, text string) (_ []byte, n int) {
	for ; len(text)-n >= 8; n += 8 {
		w := word(text[n : n+8])
		if unprintable(w) != 0 {
			break
		}
		added := (positionsOf(w, '"') | positionsOf(w, '\\')) * lowBits // byte i counts the backslashes that are added before byte i of w
		out = slices.Grow(out, 16)
		room := (*[16]byte)(out[len(out):cap(out)])
		binary.LittleEndian.PutUint64(room[:8], '\\'*lowBits)
		binary.LittleEndian.PutUint64(room[8:], '\\'*lowBits)
		scatter(room, w, places+added)
		out = out[:len(out)+8+int(added>>56)]
	}
	return out, n
}

// removeBackslashes decodes the escaped quote with which text begins, and the printable ASCII and escaped quotes after it. n is the
// number of bytes that it has read.
func removeBackslashes(out, text []byte) (_ []byte, n int) {
	out = append(out, '"')
	var pending uint64 // 1 if the previous word has ended with a backslash
	for n = 2; len(text)-n >= 8; n += 8 {
		w := word(text[n : n+8])
		backslashes := positionsOf(w, '\\')
		if unprintable(w) != 0 || positionsOf(w, '"') != backslashes<<8|pending {
			break
		}
		removed := backslashes * lowBits // byte i counts the backslashes up to byte i of w
		out = slices.Grow(out, 16)
		scatter((*[16]byte)(out[len(out):cap(out)]), w, places-removed<<8) // each quote overwrites its backslash
		out, pending = out[:len(out)+8-int(removed>>56)], backslashes>>56
	}
	return out, n - int(pending)
}

// positionsOf returns a word whose bytes are 1 where w has the byte c, and otherwise 0. w must be ASCII.
func positionsOf(w, c uint64) uint64 { return ^((w ^ c*lowBits) + 0x7f*lowBits) >> 7 & lowBits }

// scatter stores each byte of w at the index that the same byte of at has.
func scatter(to *[16]byte, w, at uint64) {
	to[at&15] = byte(w)
	to[at>>8&15] = byte(w >> 8)
	to[at>>16&15] = byte(w >> 16)
	to[at>>24&15] = byte(w >> 24)
	to[at>>32&15] = byte(w >> 32)
	to[at>>40&15] = byte(w >> 40)
	to[at>>48&15] = byte(w >> 48)
	to[at>>56&15] = byte(w >> 56)
}
