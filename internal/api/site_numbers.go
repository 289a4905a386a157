package api

import (
	"maps"
	"slices"
)

// A message id consists of a set number and a raft index. There are only nine ranges of set numbers, one for each SiteID, so a pair that is rebuilt
// often has to use a SiteID again. The new cluster then begins the logs of its data sets above every index that its predecessors have reached.
//
// The setting site.number stands for both. The numbers 1 to 9 are the SiteIDs, with logs that begin at the first index. The numbers from 10 on cycle
// through the SiteIDs 3 to 9, and each cycle begins one IndexBlock higher. They leave out 1 and 2, which most long-lived sites have.

// MaxSiteNumber is the highest site.number. Its logs begin at about a third of MaxIndex, which leaves room for their entries and for restores.
const MaxSiteNumber = 10_000

const (
	firstReusedSite SiteID = 3
	reusedSites            = int(LastSite-firstReusedSite) + 1
)

// IndexBlock numbers the blocks of 2^28 raft indexes.
type IndexBlock uint16

const indexBlockBits = 28

// AssumedBlock is the block that a former site is assumed to have reached if no block was recorded for it: 2^36 entries, or 15
// restores.
const AssumedBlock IndexBlock = 256

// Start returns the raft index after which the block begins.
func (b IndexBlock) Start() uint64 { return uint64(b) << indexBlockBits }

// BlockReached is the highest block in which a site may have assigned message ids when it reports this index. The margin of half a block covers the
// entries that follow before its next report.
func BlockReached(index uint64) IndexBlock {
	return IndexBlock((index + 1<<(indexBlockBits-1)) >> indexBlockBits)
}

// SiteOfNumber returns the SiteID and the first index block for a site.number from 1 to MaxSiteNumber.
func SiteOfNumber(number int) (SiteID, IndexBlock) {
	if number <= int(LastSite) {
		return SiteID(number), 0
	}
	n := number - int(LastSite) - 1
	return firstReusedSite + SiteID(n%reusedSites), IndexBlock(1 + n/reusedSites)
}

// Number is the inverse of SiteOfNumber.
func (s SiteID) Number(first IndexBlock) int { return int(s) + int(first)*reusedSites }

// Unused reports whether a cluster with this SiteID, whose logs begin in the block first, cannot repeat a message id of a former
// site.
func (s *Sites) Unused(site SiteID, first IndexBlock) bool {
	if reached, recorded := s.ReachedBlocks[site]; recorded {
		return first > reached
	}
	return first > AssumedBlock || !slices.Contains(s.Former, site)
}

// UnusedNumber returns the lowest site.number with which a new cluster can join this site, whose SiteID is own. It returns 0 if
// there is none.
func (s *Sites) UnusedNumber(own SiteID) int {
	for number := int(FirstSite); number <= MaxSiteNumber; number++ {
		if site, first := SiteOfNumber(number); site != own && s.Unused(site, first) {
			return number
		}
	}
	return 0
}

// RecordBlock records that a site may have assigned message ids in this block, and reports whether the record changed. It copies the
// map, because published values are immutable.
func (s *Sites) RecordBlock(site SiteID, block IndexBlock) bool {
	if reached, recorded := s.ReachedBlocks[site]; recorded && reached >= block {
		return false
	}
	all := map[SiteID]IndexBlock{}
	maps.Copy(all, s.ReachedBlocks)
	all[site], s.ReachedBlocks = block, all
	return true
}

// IndexOffsets is the number of places at which the logs of a new cluster can begin. The place is chosen at random, so
// that the receivers of pushes do not get the message ids of an earlier cluster again. Two logs of n entries overlap
// with a probability of about 2n/IndexOffsets. The highest place takes four of about 250 IndexIncrements, and lies far
// below AssumedBlock.
const IndexOffsets = 1 << 34
