package delay

// Clear removes all lanes; the time stays.
func (s *Set) Clear() { *s = Set{clock: s.clock, now: s.clock} }
