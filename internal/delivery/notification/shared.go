package notification

import (
	"bytes"
	"fmt"
	"strings"
)

// placeholder stands for the UUID of a subscription in an envelope that several subscriptions share.
const placeholder = "00000000-0000-0000-0000-000000000000"

// Signs reports whether the envelopes have a signature.
func (f *Formatter) Signs() bool { return f.signer != nil }

// Shared returns a Formatter whose envelopes have a placeholder instead of the subscription's UUID, which no signature covers. Two such
// Formatters build the same envelopes if their forms are equal. The result is nil if the UUID cannot simply be written over the placeholder.
func (f *Formatter) Shared() (shared *Formatter, form string) {
	if uuid := f.sub.SNS.UUID; len(uuid) != len(placeholder) || strings.Trim(uuid, "0123456789abcdef-") != "" {
		return nil, ""
	}
	shared = new(*f)
	shared.sub = new(*f.sub)
	shared.sub.SNS.UUID = placeholder
	certificate := ""
	if f.Signs() {
		certificate = f.certificateBase + f.signer.certificatePath
	}
	return shared, fmt.Sprintf("%q %q %s %s %t", f.sub.SNS.TopicARN, f.base, protocolName(f.sub), certificate, f.topic.SNS.SignWithSHA256)
}

// PlaceholderIn returns the offset of the placeholder in an envelope of a shared Formatter. A publisher cannot imitate the member: its
// texts have their quotes escaped, and its attributes come later.
func PlaceholderIn(envelope []byte) int {
	member := bytes.Index(envelope, []byte(`,"UnsubscribeURL":"`))
	return member + bytes.Index(envelope[member:], []byte(placeholder+`"`))
}
