package api

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// Sharing gives another account access to a queue or topic, under a name in that account.
type Sharing struct {
	With  string // the account that may use it
	As    string // its name in the account With, where the name must be unique
	Topic bool   // otherwise it is a queue

	Owner  string // the account that owns it
	Name   string // its name in the account Owner
	Preset string // the presets that say what With may do, with commas between them; see package policy
}

// A share takes a name in the account With, so an account administrator can only offer it, and the other account must accept it. An
// offer is stored as a Sharing whose preset has the prefix offerPrefix. No such preset exists, so an offer allows nothing.
const offerPrefix = "offer:"

// Offer returns the offer of this share. Its As depends only on the queue or topic, and is too long to be chosen by chance.
func (s Sharing) Offer() *Sharing {
	sum := sha256.Sum256([]byte(s.Owner + "/" + FoldName(s.Name)))
	s.As, s.Preset = fmt.Sprintf("offer-%x", sum[:16]), offerPrefix+s.GrantedPreset()
	return &s
}

// IsOffer reports whether the account With has not accepted the share yet.
func (s *Sharing) IsOffer() bool { return strings.HasPrefix(s.Preset, offerPrefix) }

// GrantedPreset returns the preset of a share, or the preset that an offer has once it is accepted.
func (s *Sharing) GrantedPreset() string { return strings.TrimPrefix(s.Preset, offerPrefix) }

// AllowsSubscribing reports whether the share is accepted, and has SubscriberPreset.
func (s *Sharing) AllowsSubscribing() bool {
	return s.Topic && !s.IsOffer() && slices.Contains(SplitPresets(s.Preset), SubscriberPreset)
}

// SplitPresets returns the presets in a Sharing.Preset.
func SplitPresets(list string) []string { return strings.Split(list, ",") }
