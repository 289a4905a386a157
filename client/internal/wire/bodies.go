package wire

import "strings"

// maxSharedBytes is the largest allocation that several bodies share. It bounds the memory that a program keeps alive
// by retaining one small body. It is a size class of Go's allocator, so rounding up never exceeds it.
const maxSharedBytes = 4 << 10

// copyBodies sets the Body of each message to a copy of its bytes. Consecutive small bodies share an allocation. They
// are strings, so a program cannot change one body through another.
func copyBodies(messages []Message, bodies [][]byte) {
	for len(bodies) > 0 {
		n := 1
		size := len(bodies[0])
		for n < len(bodies) && size+len(bodies[n]) <= maxSharedBytes {
			size += len(bodies[n])
			n++
		}
		var shared strings.Builder
		shared.Grow(size)
		for i, body := range bodies[:n] {
			start := shared.Len()
			shared.Write(body)
			messages[i].Body = shared.String()[start:]
		}
		messages = messages[n:]
		bodies = bodies[n:]
	}
}
