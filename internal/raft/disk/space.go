package disk

// Space is how full a disk is.
type Space uint8

// Levels of Space.
const (
	SpaceOK      Space = iota
	SpaceSoft          // new messages are refused
	SpaceHard          // only what consumers need, and operations that free space, are logged
	SpaceReserve       // only the reserve is left, so receives are refused too
)

// Refusals returns a set's level as operators see it: 0, 1 if sends are refused, or 2 if receives are refused too.
func (s Space) Refusals() int {
	if s == SpaceReserve {
		return 2
	}
	return int(min(s, SpaceSoft))
}
