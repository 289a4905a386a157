package vfs

// Encryption describes how a wrapper encrypts a file. It is zero for a file that no wrapper encrypts.
type Encryption struct {
	On     bool
	Header HeaderState // when the file was opened
	// AddedKeys counts the keys that this handle has added to an existing header. If the header loses such a key, the
	// file's beginning stays readable, and its end looks like a torn write.
	AddedKeys int
}

// HeaderState is the condition of the header that is needed to decrypt a file.
type HeaderState uint8

// The states of a header.
const (
	HeaderIntact     HeaderState = iota
	HeaderRepairable             // it is damaged or torn, but has enough redundancy
	HeaderLost                   // a part of the file may be impossible to decrypt
)

// Encryption implements File.
func (*osFile) Encryption() Encryption { return Encryption{} }

// Encryption implements File.
func (*handle) Encryption() Encryption { return Encryption{} }

// Encryption implements File. It describes the base file.
func (f *overlayFile) Encryption() Encryption {
	f.node.mu.RLock()
	defer f.node.mu.RUnlock()
	if f.node.base == nil {
		return Encryption{}
	}
	return f.node.base.Encryption()
}
