package sqsclient

import (
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// AttributeValue is the typed value of a message attribute.
type AttributeValue struct {
	DataType    string
	StringValue string `json:",omitempty"`
	BinaryValue []byte `json:",omitempty"`
}

// Attributes are the attributes of one message by name.
type Attributes map[string]AttributeValue

// size returns the number of bytes that the attributes add to the size of a message.
func (all Attributes) size() (n int) {
	for name, value := range all {
		n += len(name) + len(value.DataType) + len(value.StringValue) + len(value.BinaryValue)
	}
	return n
}

// Digest returns the MD5 digest that SQS defines for the attributes, or "" if there are none.
func (all Attributes) Digest() string {
	if len(all) == 0 {
		return ""
	}
	var data []byte
	add := func(text string) { data = append(binary.BigEndian.AppendUint32(data, uint32(len(text))), text...) }
	for _, name := range slices.Sorted(maps.Keys(all)) {
		value := all[name]
		add(name)
		add(value.DataType)
		if strings.HasPrefix(value.DataType, "Binary") {
			data = append(data, 2)
			add(string(value.BinaryValue))
		} else {
			data = append(data, 1)
			add(value.StringValue)
		}
	}
	return md5Hex(data)
}

func md5Hex(data []byte) string { return fmt.Sprintf("%x", md5.Sum(data)) }
