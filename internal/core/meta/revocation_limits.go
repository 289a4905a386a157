package meta

import (
	"cmp"
	"slices"
)

// Limits for the number of revocation records. Operators and each account have their own limit, beyond which their own oldest records
// are discarded.
const (
	maxOperatorRevocations = 10_000
	maxAccountRevocations  = 1_000 // of one account; five times the keys that its administrators may create

	// maxAllAccountRevocations bounds the list, which the sites exchange as a whole. See revocationLimits for how the accounts share it.
	maxAllAccountRevocations         = 200_000
	maxAllAccountRevocationsAtLevel3 = 50_000
)

func newestFirst(a, b Revocation) int {
	return cmp.Or(cmp.Compare(b.Time, a.Time), compareRevocations(b, a))
}

// trimRevocations discards the records that exceed the limits. total is the limit for all accounts together. It modifies list.
func trimRevocations(list Revocations, total int) Revocations {
	var revokers []string
	counts := map[string]int{}
	for _, r := range list {
		if counts[r.By] == 0 {
			revokers = append(revokers, r.By)
		}
		counts[r.By]++
	}
	limits := revocationLimits(revokers, counts, total)
	var overLimit Revocations
	for _, r := range list {
		if counts[r.By] > limits[r.By] {
			overLimit = append(overLimit, r)
		}
	}
	slices.SortFunc(overLimit, newestFirst)
	discarded := map[Revocation]bool{}
	for _, r := range overLimit {
		limits[r.By]--
		if limits[r.By] < 0 {
			discarded[r] = true
		}
	}
	return slices.DeleteFunc(list, func(r Revocation) bool { return discarded[r] })
}

// revocationLimits returns how many of its records each revoker (a value of Revocation.By) keeps. The accounts take turns to keep one more
// record until the total is used up (max-min fairness). So an account that has at most an equal share of the total loses nothing,
// however much other accounts revoke.
//
// A record that is discarded from a list is also discarded from every longer list. Therefore the order of merges does not matter.
func revocationLimits(revokers []string, counts map[string]int, total int) map[string]int {
	limits := map[string]int{"": min(counts[""], maxOperatorRevocations)}
	isServed := func(by string) bool { return by == "" || limits[by] == min(counts[by], maxAccountRevocations) }
	for waiting := slices.Sorted(slices.Values(revokers)); len(waiting) > 0 && total > 0; {
		waiting = slices.DeleteFunc(waiting, isServed)
		for _, account := range waiting[:min(len(waiting), total)] {
			limits[account]++
			total--
		}
	}
	return limits
}

// trimRevocationsAtLevel3 is trimRevocations below featureFairRevocations. Beyond the total, it discards the oldest records of any
// account.
func trimRevocationsAtLevel3(list Revocations) Revocations {
	if len(list) <= maxAccountRevocations {
		return list
	}
	slices.SortFunc(list, newestFirst)
	kept, counts := list[:0], map[string]int{}
	for _, r := range list {
		full := counts[""] == maxOperatorRevocations
		if r.By != "" {
			full = counts[r.By] == maxAccountRevocations || len(kept)-counts[""] == maxAllAccountRevocationsAtLevel3
		}
		if !full {
			kept = append(kept, r)
			counts[r.By]++
		}
	}
	slices.SortFunc(kept, compareRevocations)
	return kept
}
