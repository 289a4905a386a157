package web

import "github.com/opencmq/cmq/internal/api"

// maxHeaderValue keeps a header line below the default limits of nginx (8192 bytes) and Apache (8190 bytes).
const maxHeaderValue = 8150

// messageHeaders returns the HTTP header that carries a message's headers, which are stored as JSON in ASCII. Escapes can make the
// permitted 4 KiB six times as long. The result is the first of these forms that fits:
//
//	x-cmq-message-headers: {"a":"\u003c"}         as stored
//	x-cmq-message-headers: {"a":"<"}              the same JSON value, without the escapes for HTML
//	x-cmq-message-headers-base64: {"a":"PA=="}    each value in base64, which always fits
func messageHeaders(attributes api.PackedAttributes) (name, value string) {
	stored := attributes.HeaderJSON()
	const plain = "x-cmq-message-headers"
	if len(stored) <= maxHeaderValue {
		return plain, string(stored)
	}
	all := attributes.HeaderMap()
	if text := api.ASCII(api.CompactJSON(all)); len(text) <= maxHeaderValue {
		return plain, string(text)
	}
	raw := make(map[string][]byte, len(all)) // encoding/json writes bytes in base64
	for name, text := range all {
		raw[name] = []byte(text)
	}
	return plain + "-base64", string(api.Payload(raw))
}
