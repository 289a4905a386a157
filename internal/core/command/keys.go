package command

import (
	"encoding/binary"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// keysPrefix precedes the kind of an operation whose messages have keys, from level 3 on. No kind has this number. A prefix
// serves all kinds that store messages, and their variants:
//
//	keysPrefix, n, n × (flags, group key (8 bytes) if flag 1 is set, deduplication hash (16 bytes) if flag 2 is set)
const keysPrefix = 0x7f

// appendKeys appends the keys of all messages with these attributes, or nothing if no message has keys.
func appendKeys(list []api.KeyHashes, attributes []api.PackedAttributes) []api.KeyHashes {
	before, found := len(list), false
	for _, stored := range attributes {
		keys := stored.Hashes()
		list, found = append(list, keys), found || keys != api.KeyHashes{}
	}
	if !found {
		return list[:before]
	}
	return list
}

func keyHashes(f *codec.Form, list *[]api.KeyHashes) {
	for i := range codec.List(f, list, 1) {
		k := &(*list)[i]
		hasGroup, hasDedup := k.Group != 0, k.Dedup != api.DedupHash{}
		f.BoolWithFlag(&hasGroup, &hasDedup)
		optionalUint64(f, hasGroup, (*uint64)(&k.Group))
		dedupHash(f, hasDedup, &k.Dedup)
	}
}

func dedupHash(f *codec.Form, present bool, h *api.DedupHash) {
	optionalUint64(f, present, &h[0])
	optionalUint64(f, present, &h[1])
}

// optionalUint64 encodes or decodes a number of 8 bytes, little endian. A number that is not present is 0.
func optionalUint64(f *codec.Form, present bool, v *uint64) {
	switch {
	case f.Writes && present:
		f.Out = binary.LittleEndian.AppendUint64(f.Out, *v)
	case present:
		*v = f.Uint64()
	case !f.Writes:
		*v = 0
	}
}
