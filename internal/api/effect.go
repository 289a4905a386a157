package api

// Effect says whether a failed request has changed anything. Its values are part of the protocol between nodes.
type Effect uint8

// The effects of a failed request.
const (
	EffectUnknown Effect = iota // it may have been carried out, in whole or in part
	EffectNone                  // it has changed nothing
	EffectPartial               // a part of it was carried out
)
