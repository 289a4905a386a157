package filterpolicy

import "strings"

// minCountedBytes is the length of a text from which counting its bytes pays, in time and in memory.
const minCountedBytes = 4096

// byteCounts says how often each byte occurs in a text.
type byteCounts [256]int32

// search is strings.Index for text, which is the end of v's text, and a word that is not empty. It also returns -1 if the budget is used up.
//
// The work of strings.Index cannot be observed, so it is charged for its worst case, in which it compares the word at each position. Most
// words have a byte that is rare in the text. Comparing only where that byte occurs is faster, and can be charged for what it does.
func (b *Budget) search(v *value, text, word string) int {
	positions := int64(len(text) - len(word) + 1)
	if positions <= 0 {
		return -1
	}
	perPosition := int64(16 + len(word)/2) // in compared bytes
	worst := positions * perPosition / bytesPerStep
	if len(text) >= minCountedBytes {
		counts := b.countBytes(v)
		if counts == nil || !b.spend(int64(len(word)/bytesPerCount)) {
			return -1
		}
		rare := counts.rarestIn(word)
		if int64(counts[word[rare]])*stepsToTry(word)+positions/bytesPerStep < worst {
			return b.searchByByte(text, word, rare)
		}
	}
	if !b.spend(worst) {
		return -1
	}
	at := strings.Index(text, word)
	if at >= 0 {
		b.steps -= (positions - int64(at) - 1) * perPosition / bytesPerStep // the rest was not read
	}
	return at
}

// stepsToTry returns the cost of stopping at one position and comparing the word there.
func stepsToTry(word string) int64 { return int64(stepsPerCandidate + len(word)/bytesPerStep) }

// searchByByte compares the word only at the positions where its byte with the index rare matches.
func (b *Budget) searchByByte(text, word string, rare int) int {
	candidates := text[rare : len(text)-len(word)+rare+1] // for each position, the byte that must be word[rare]
	for at := 0; ; at++ {
		skipped := strings.IndexByte(candidates[at:], word[rare])
		if skipped < 0 {
			b.spend(int64(len(candidates[at:]) / bytesPerStep))
			return -1
		}
		at += skipped
		if !b.spend(int64(skipped/bytesPerStep) + stepsToTry(word)) {
			return -1
		}
		if text[at:at+len(word)] == word {
			return at
		}
	}
}

// countBytes counts the bytes of v's text, once for all policies. It returns nil if the budget is used up.
func (b *Budget) countBytes(v *value) *byteCounts {
	if counts := b.counts[v]; counts != nil {
		return counts
	}
	if !b.spend(int64(len(v.text) / bytesPerCount)) {
		return nil
	}
	counts := new(byteCounts)
	for i := range len(v.text) {
		counts[v.text[i]]++
	}
	if b.counts == nil {
		b.counts = make(map[*value]*byteCounts)
	}
	b.counts[v] = counts
	return counts
}

// rarestIn returns the index of the word's byte with the lowest count.
func (c *byteCounts) rarestIn(word string) (rarest int) {
	for i := range len(word) {
		if c[word[i]] < c[word[rarest]] {
			rarest = i
		}
	}
	return rarest
}
