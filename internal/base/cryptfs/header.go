package cryptfs

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"

	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/base/vfs"
)

// An encrypted file is two copies of a header, followed by the ciphertext. The copies are in different blocks of the disk, and their
// size keeps direct writes aligned.
//
//	0     magic, 16 bytes
//	16    102 slots, each written at most once; an unused slot is zero
//	4096  the same again
//	8192  ciphertext
//
// A slot begins an extent. The extent covers the contents from its start to the end of the file, except what later slots cover.
//
//	0   start        u64   offset in the contents, that is, without the header
//	8   fingerprint  8     of the operator's key
//	16  salt         20    random
//	36  crc32c       u32   of bytes 0 to 35
//
// The extent's key is HKDF-SHA256 of the operator's key and the salt. The cipher is AES-256-CTR, and the counter is the offset in the
// contents divided by 16.
const (
	// HeaderSize is the number of bytes that encryption adds to a file that is not empty.
	HeaderSize = 2 * copySize

	copySize        = 4096
	magic           = "cmq encrypted 1\n"
	slotSize        = 40
	maxSlots        = (copySize - len(magic)) / slotSize
	fingerprintSize = 8
	saltSize        = 20
	keySize         = 32
	sectorSize      = 512
	sampleSize      = 16
)

// Key is a key of the operator.
type Key struct {
	secret      []byte
	fingerprint [fingerprintSize]byte
}

// NewKey returns the key with these random bytes.
func NewKey(secret []byte) Key {
	return Key{secret: secret, fingerprint: [fingerprintSize]byte(derive(secret, nil, "cmq file key fingerprint"))}
}

// Fingerprint identifies the key without revealing it.
func (k Key) Fingerprint() string { return hex.EncodeToString(k.fingerprint[:]) }

func derive(secret, salt []byte, purpose string) []byte {
	key, err := hkdf.Key(sha256.New, secret, salt, purpose, keySize)
	if err != nil {
		panic("BUG: " + err.Error()) // HKDF fails only for much longer keys
	}
	return key
}

// KeyError means that a key is missing. It never means damage.
type KeyError struct {
	Name        string // the file or directory that needs the key
	Fingerprint string
}

func (e *KeyError) Error() string {
	return fmt.Sprintf("%s is encrypted with the key %s", e.Name, e.Fingerprint)
}

// extent is a decoded slot. It is immutable.
type extent struct {
	index       int // of the slot
	slot        [slotSize]byte
	start       int64
	fingerprint [fingerprintSize]byte
	key         [keySize]byte
	block       cipher.Block
}

func newExtent(index int, slot []byte, k Key) *extent {
	salt := slot[8+fingerprintSize:][:saltSize]
	x := &extent{
		index: index, slot: [slotSize]byte(slot), start: int64(binary.LittleEndian.Uint64(slot)),
		fingerprint: k.fingerprint, key: [keySize]byte(derive(k.secret, salt, "cmq file extent")),
	}
	var err error
	x.block, err = aes.NewCipher(x.key[:])
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return x
}

// xor encrypts or decrypts p, the contents at off, in place.
func (x *extent) xor(p []byte, off int64) {
	var counter [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(off/aes.BlockSize))
	stream := cipher.NewCTR(x.block, counter[:])
	skipped := counter[:off%aes.BlockSize]
	stream.XORKeyStream(skipped, skipped)
	stream.XORKeyStream(p, p)
}

func encodeSlot(start int64, k Key, salt []byte) []byte {
	p := binary.LittleEndian.AppendUint64(nil, uint64(start))
	p = slices.Concat(p, k.fingerprint[:], salt, make([]byte, 4))
	codec.PutChecksum(p)
	return p
}

func fingerprintOf(slot []byte) []byte { return slot[8:][:fingerprintSize] }

func slotOffset(i int) int { return len(magic) + i*slotSize }

// format says how a file's contents are stored.
type format uint8

const (
	empty format = iota // the first write decides
	plaintext
	encrypted
)

// header describes a file. It is immutable.
type header struct {
	format  format
	extents []*extent // in the order of their slots
	used    int       // slots from this index on are free
	err     error     // not nil: the disk cannot read either copy of a part of the header, so reads and writes fail
	state   vfs.HeaderState
	// sample is the beginning of the ciphertext. It identifies the file even if the stored header is destroyed.
	sample [sampleSize]byte
}

// offset returns where the contents begin in the underlying file.
func (h *header) offset() int64 {
	if h.format == encrypted {
		return HeaderSize
	}
	return 0
}

// extentAt returns the extent of the byte at off, and the offset up to which it applies, at most end. The extent is nil if both
// copies of its slot are lost.
func (h *header) extentAt(off, end int64) (*extent, int64) {
	for _, x := range slices.Backward(h.extents) {
		if x.start <= off {
			return x, end
		}
		end = min(end, x.start)
	}
	return nil, end
}

// readHeader reads the header of a file.
//
// A file is encrypted if it begins with the magic string, or if a slot has the fingerprint of one of the keys. The second copy of the
// magic string proves nothing, because an unencrypted file may have the body of a message at that offset.
func readHeader(raw vfs.File, name string, keys []Key) (*header, error) {
	size, err := raw.Size()
	if err != nil || size == 0 {
		return &header{}, err
	}
	p := make([]byte, HeaderSize+sampleSize)
	_, err = raw.ReadAt(p[:min(size, int64(len(p)))], 0)
	badSectors := false
	if errors.Is(err, syscall.EIO) {
		badSectors, err = readSectors(raw, p)
		_, _ = raw.ReadAt(p[HeaderSize:], HeaderSize) // the sample is optional
	}
	sample := [sampleSize]byte(p[HeaderSize:])
	switch {
	case errors.Is(err, syscall.EIO):
		return &header{format: encrypted, err: err, state: vfs.HeaderLost, sample: sample}, nil
	case err != nil && !errors.Is(err, io.EOF):
		return nil, fmt.Errorf("read the header of %s: %w", name, err)
	}
	h := &header{format: encrypted, sample: sample}
	missing := h.decodeSlots(p, name, keys)
	if len(h.extents) == 0 && !bytes.HasPrefix(p, []byte(magic)) {
		h.format = plaintext
		if isZero(p[:sampleSize]) && !isZero(sample[:]) { // no unencrypted file begins with so many zeros
			h.state = vfs.HeaderLost
		}
		return h, nil
	}
	if size > HeaderSize { // otherwise the header protects nothing, and may be an interrupted first write
		h.state = h.stateOf(p)
	}
	if badSectors && h.state == vfs.HeaderIntact {
		h.state = vfs.HeaderRepairable
	}
	return h, missing
}

// decodeSlots adds the extents of the stored header p. It returns a *KeyError if a slot needs another key.
func (h *header) decodeSlots(p []byte, name string, keys []Key) (missing error) {
	for i := range maxSlots {
		first, second := copiesOf(p, i)
		slot := recoverSlot(first, second, keys)
		isMisplacedCopy := func(x *extent) bool { return bytes.Equal(x.slot[:], slot) }
		if slot == nil || slices.ContainsFunc(h.extents, isMisplacedCopy) {
			continue
		}
		k := slices.IndexFunc(keys, func(k Key) bool { return bytes.Equal(k.fingerprint[:], fingerprintOf(slot)) })
		if k < 0 {
			missing = &KeyError{name, hex.EncodeToString(fingerprintOf(slot))}
			continue
		}
		h.extents = append(h.extents, newExtent(i, slot, keys[k]))
		h.used = i + 1
	}
	return missing
}

// readSectors reads a header that has bad sectors, and leaves zeros in their place. It fails if both copies of a sector are bad.
func readSectors(raw vfs.File, p []byte) (found bool, err error) {
	for at := 0; at < copySize; at += sectorSize {
		bad := 0
		for _, off := range []int{at, at + copySize} {
			sector := p[off:][:sectorSize]
			_, err := raw.ReadAt(sector, int64(off))
			if err == nil || errors.Is(err, io.EOF) {
				continue
			}
			clear(sector)
			bad++
			found = true
			if bad == 2 || !errors.Is(err, syscall.EIO) {
				return true, err
			}
		}
	}
	return found, nil
}
