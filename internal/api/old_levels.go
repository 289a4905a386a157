package api

// This file has what remains of the levels up to FloorLevel: the rules that stored data, and the formats of copies and
// mirrors, still depend on. No value in it ever changes.

// The level that a tagged field up to FloorLevel passes to Tags. Only one difference between those levels matters: a
// batch for a copy or a mirror, and a record for the other site, use tags only if a field has no other form.
const (
	// TagOrVariant is for the fields up to level 3. They also have an older form, such as a variant of an operation.
	TagOrVariant = SharedLevel(Level3)
	// TagOnly is for the fields of the levels 4 to FloorLevel.
	TagOnly = SharedLevel(Level4)
)

// UsedAt reports whether the visited fields are written as tags in data of this level. It is false if all are zero.
func (t *Tags) UsedAt(level Level) bool {
	return t.Level != 0 && max(level, Level(t.Level)) >= Level(TagOnly)
}

// ForReplication returns the level at which a set that runs at level l encodes the state and the operations of a queue
// or topic for a copy in another set or for a mirror at the other site.
//
// It is at most level 2. Sets and sites are raised independently, so the receiver may have a lower level than the
// sender, and these bytes become part of its log. Every release has written this form, including the one of FloorLevel.
//
// This is correct only while higher levels store a queue as level 2 does, and apply the operations of level 2 by the
// same rules. A higher level may add kinds of operations, tagged fields, and state that a flag in the snapshot
// announces, if no node uses them before both sites have that level: see Sites.SharedLevel.
func (l SetLevel) ForReplication() SetLevel { return min(l, Level2) }

// featureSites is the first level that has links, so a linked site that has reported no level has at least this one.
// Old entries of the metadata are applied with the shared level that follows from it.
const featureSites = ClusterLevel(Level2)

// featureHistoryBegins gates ReplayStart.HistoryBegins. A recovery or a partial backup builds shards from stopped
// metadata of any level, and their snapshots must not have a field that their level lacks.
const featureHistoryBegins = SharedLevel(Level9)

// agentLevelOfWebhooks is the level that an agent declares if it sends push headers and Standard Webhooks. It is part
// of the HTTP API, with which users write agents of their own, so the floor does not imply it.
const agentLevelOfWebhooks = SharedLevel(Level7)
