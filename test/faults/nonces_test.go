//go:build linux && faults

package faults

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// ciphertexts has the ciphertext of each salt in the log segments of a node. It is read without the product's code; the format is drawn
// in internal/base/cryptfs/header.go.
type ciphertexts map[string][]byte

// readCiphertexts reads the segments of a running node.
func readCiphertexts(t *testing.T, dir string) ciphertexts {
	const header, firstSlot, slotSize = 8192, 16, 40
	names, err := filepath.Glob(filepath.Join(dir, "set-*", "*.seg"))
	require.NoError(t, err)
	all := ciphertexts{}
	for _, name := range names {
		file, _ := os.ReadFile(name)                                // it may have been removed
		if len(file) < header || !beginsWith(name, file[:header]) { // a slot may have been added during the read
			continue
		}
		content := file[header:]
		for at := header/2 - slotSize; at >= firstSlot; at -= slotSize { // a later slot supersedes the earlier ones
			slot := file[at:][:slotSize]
			if start := binary.LittleEndian.Uint64(slot); [slotSize]byte(slot) != [slotSize]byte{} && start <= uint64(len(content)) {
				all[string(slot[16:36])], content = content[start:], content[:start]
			}
		}
	}
	require.NotEmpty(t, all)
	return all
}

// beginsWith reports whether the file exists and begins with these bytes.
func beginsWith(name string, want []byte) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	have := make([]byte, len(want))
	_, err = f.ReadAt(have, 0)
	return err == nil && bytes.Equal(have, want)
}

// requireNoReuse fails if a salt has other ciphertext at an offset than it had before. It returns the number of bytes compared.
func (now ciphertexts) requireNoReuse(t *testing.T, before ciphertexts) (compared int) {
	for salt, old := range before {
		current := now[salt]
		differing := 0 // consecutive words; one word may have been read during its write
		for i := 0; i+8 <= min(len(old), len(current)); i += 8 {
			a, b := binary.LittleEndian.Uint64(old[i:]), binary.LittleEndian.Uint64(current[i:])
			differing++
			if a == 0 || b == 0 || a == b {
				differing = 0
			}
			if differing > 1 {
				t.Fatalf("the salt %x has encrypted two contents, %d bytes after its start", salt, i)
			}
			if a != 0 && b != 0 {
				compared += 8
			}
		}
	}
	return compared
}
