package awswire

// Most of a message is usually printable ASCII. These functions skip it eight bytes at a time.

const (
	lowBits  = 0x0101010101010101
	highBits = 0x8080808080808080
)

// printablePrefix returns the number of bytes from 0x20 to 0x7f with which text begins.
func printablePrefix[T ~string | ~[]byte](text T) (n int) {
	for len(text)-n >= 8 && unprintable(word(text[n:n+8])) == 0 {
		n += 8
	}
	for n < len(text) && text[n] >= ' ' && text[n] < 0x80 {
		n++
	}
	return n
}

// unescapedPrefix is like printablePrefix, but also stops at the two printable characters that JSON escapes.
func unescapedPrefix[T ~string | ~[]byte](text T) (n int) {
	for ; len(text)-n >= 8; n += 8 {
		w := word(text[n : n+8])
		if unprintable(w)|containsByte(w, '"')|containsByte(w, '\\') != 0 {
			break
		}
	}
	for n < len(text) && text[n] >= ' ' && text[n] < 0x80 && text[n] != '"' && text[n] != '\\' {
		n++
	}
	return n
}

// word returns the first eight bytes of b. The compiler turns the expression into a single load.
func word[T ~string | ~[]byte](b T) uint64 {
	return uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16 | uint64(b[3])<<24 | uint64(b[4])<<32 | uint64(b[5])<<40 | uint64(b[6])<<48 | uint64(b[7])<<56
}

// unprintable is not 0 if a byte of w is above 0x7f or below 0x20. The subtraction sets the high bit of the lowest byte below 0x20.
func unprintable(w uint64) uint64 { return (w | (w - ' '*lowBits)) & highBits }

// containsByte is not 0 if a byte of w equals c.
func containsByte(w uint64, c byte) uint64 {
	w ^= uint64(c) * lowBits
	return (w - lowBits) &^ w & highBits
}
