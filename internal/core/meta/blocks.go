package meta

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// The block of a subject is stored only as a revocation record, with the id ACCOUNT/ISSUER/SUBJECT. So either site can
// add it at any time, and no failover undoes it. Unlike other records, it is never discarded while it is in force.
//
// A token may lack the name, or have a new one. So from featureBlockedSubs on, a block has another record for each
// claim sub with which its subject has signed in. These records are listed and removed as parts of the block:
//
//	ACCOUNT "/" ISSUER "/" SUBJECT "\n" ISSUER OF THE SUB "/" SUB

// subSeparator sorts before all characters of a subject, so the records of a block are adjacent.
const subSeparator = "\n"

// BlockOfSub returns the argument of BlockSubject that extends a block to a claim sub.
func BlockOfSub(b api.SubjectBlock, issuer, sub string) api.SubjectBlock {
	b.Subject += subSeparator + issuer + "/" + sub
	return b
}

// splitBlock returns the block to which a record belongs, and the subject to which the record applies. They differ only
// for a result of BlockOfSub.
func splitBlock(stored api.SubjectBlock) (whole, applied api.SubjectBlock) {
	whole, applied = stored, stored
	if name, sub, found := strings.Cut(stored.Subject, subSeparator); found {
		whole.Subject = name
		applied.Issuer, applied.Subject, _ = strings.Cut(sub, "/")
	}
	return whole, applied
}

func isOfSub(text string) bool { return strings.Contains(text, subSeparator) }

// Limits for the records of blocks in force. The records of subs are counted separately.
const (
	maxOperatorBlocks   = 20_000
	maxAccountBlocks    = 1_000 // by the administrators of one account
	maxAllAccountBlocks = 20_000
)

// BlockSubject adds a block.
type BlockSubject struct{ api.SubjectBlock }

// UnblockSubject removes a block. The keys that the block has ended stay ended.
type UnblockSubject struct{ api.SubjectBlock }

func (c *BlockSubject) fields(f *form)   { names(f, &c.Account, &c.Issuer, &c.Subject) }
func (c *UnblockSubject) fields(f *form) { names(f, &c.Account, &c.Issuer, &c.Subject) }

func credentialOfBlock(b api.SubjectBlock) Credential {
	return Credential{recordSubject, b.Account + "/" + b.Issuer + "/" + b.Subject}
}

func (r *Revocation) block() api.SubjectBlock {
	account, rest, _ := strings.Cut(r.ID, "/")
	issuer, subject, _ := strings.Cut(rest, "/")
	return api.SubjectBlock{Account: account, Issuer: issuer, Subject: subject}
}

func isBlockInForce(r Revocation) bool { return r.Kind == recordSubject && r.InForce() }

func describeBlock(b api.SubjectBlock) string {
	if whole, applied := splitBlock(b); whole != b {
		return "sub " + api.StableQuote(applied.Subject) + " of subject " + whole.Subject + " of " + applied.Issuer
	}
	return "subject " + b.Subject + " of " + cmp.Or(b.Issuer, "any issuer")
}

// execute writes a record even if the subject is blocked, because the other site may have unblocked it in the meantime.
func (c *BlockSubject) execute(s *State) Result {
	r := s.revocation(credentialOfBlock(c.SubjectBlock), false)
	switch {
	case c.Subject == "" || len(r.ID) > maxString/2 || r.block() != c.SubjectBlock:
		return Result{Err: api.ErrParameters}
	case !s.HasRoomForBlock(c.SubjectBlock, r.By):
		return Result{Err: api.ErrKeyLimit}
	}
	s.putRevocations(Revocations{r})
	s.changed()
	return Result{}
}

func (c *UnblockSubject) execute(s *State) Result {
	var cancelled Revocations
	for _, r := range s.recordsOfBlock(c.SubjectBlock) {
		cancelled = append(cancelled, s.cancellations(r.Credential)...)
	}
	if len(cancelled) > 0 {
		s.putRevocations(cancelled)
		s.changed()
	}
	return Result{}
}

// recordsOfBlock returns the records of a block and of its subs.
func (t *tables) recordsOfBlock(b api.SubjectBlock) Revocations {
	c, list := credentialOfBlock(b), t.revocations.records
	from, _ := slices.BinarySearchFunc(list, Revocation{Credential: c}, compareRevocations)
	to := from
	for to < len(list) && (list[to].Credential == c || strings.HasPrefix(list[to].ID, c.ID+subSeparator)) {
		to++
	}
	return list[from:to]
}

// HasBlock reports whether exactly this block is in force.
func (t *tables) HasBlock(b api.SubjectBlock) bool {
	return slices.ContainsFunc(t.recordsOfBlock(b), isBlockInForce)
}

// HasRoomForBlock reports whether the limits allow a block. by is as in Revocation.
func (t *tables) HasRoomForBlock(b api.SubjectBlock, by string) bool {
	if t.HasBlock(b) {
		return true
	}
	all, counts := 0, map[string]int{}
	for _, r := range t.revocations.records {
		if isBlockInForce(r) && isOfSub(r.ID) == isOfSub(b.Subject) {
			all++
			counts[r.By]++
		}
	}
	if by == "" {
		return counts[""] < maxOperatorBlocks
	}
	return counts[by] < maxAccountBlocks && all-counts[""] < maxAllAccountBlocks
}

// Block is a block that is in force.
type Block struct {
	api.SubjectBlock
	Since time.Time
	Subs  []string // the claims sub that are blocked with the subject
}

// Blocks lists the blocks by account, issuer and subject.
func (t *tables) Blocks() (list []Block) {
	for _, r := range t.revocations.records {
		if !isBlockInForce(r) {
			continue
		}
		whole, applied := splitBlock(r.block())
		if len(list) == 0 || list[len(list)-1].SubjectBlock != whole {
			list = append(list, Block{SubjectBlock: whole, Since: time.UnixMilli(r.Time + t.clockOffset).UTC()})
		}
		if isOfSub(r.ID) {
			last := &list[len(list)-1]
			last.Subs = append(last.Subs, applied.Subject)
		}
	}
	return list
}

// blockIndex has the records of blocks, including removed blocks. It is immutable.
type blockIndex struct {
	all           []*Revocation
	byFingerprint map[string][]*Revocation
	byLowerName   map[string][]*Revocation
}

func indexBlocks(records Revocations) (x blockIndex) {
	for i := range records {
		if r := &records[i]; r.Kind == recordSubject {
			if x.all == nil {
				x.byFingerprint, x.byLowerName = map[string][]*Revocation{}, map[string][]*Revocation{}
			}
			_, b := splitBlock(r.block())
			fingerprint, name := api.SubjectFingerprint(b.Subject), strings.ToLower(b.Subject)
			x.all = append(x.all, r)
			x.byFingerprint[fingerprint] = append(x.byFingerprint[fingerprint], r)
			x.byLowerName[name] = append(x.byLowerName[name], r)
		}
	}
	return x
}

// of returns the records that name the subject of a key, for any account and issuer.
func (x *blockIndex) of(id *api.TemporaryID) []*Revocation {
	found, candidates := slices.Clone(x.byFingerprint[id.Fingerprint]), x.all
	if len(x.all) > 0 && !id.MayBeShortened() {
		candidates = x.byLowerName[strings.ToLower(id.Subject)]
	}
	for _, r := range candidates {
		if _, b := splitBlock(r.block()); id.HasName(b.Subject) && !slices.Contains(found, r) {
			found = append(found, r)
		}
	}
	return found
}

// IssuerOf returns the issuer of the token with which the key's chain of roles began. It is empty if the chain began with
// an access key, or its first rule is gone.
func (t *tables) IssuerOf(id *api.TemporaryID) string {
	if first, ok := sortedmap.Get(t.keys, id.Origin()); ok {
		return first.Trust.Issuer
	}
	return ""
}

// BlocksOf reports whether a block applies to a temporary key, and returns the api.TemporaryID.Generation that the key
// must have. The block of an account applies if any role of the chain belongs to the account.
func (t *tables) BlocksOf(id *api.TemporaryID) (blocked bool, generation uint64) {
	for _, r := range t.revocations.blocks.of(id) {
		_, b := splitBlock(r.block())
		issuer := t.IssuerOf(id)
		inAccount := func(rule string) bool {
			k, ok := sortedmap.Get(t.keys, rule)
			return b.Account == "" || (ok && k.Owner == b.Account)
		}
		ofIssuer := issuer != "" && (b.Issuer == "" || b.Issuer == issuer)
		if ofIssuer && (inAccount(id.Rule) || slices.ContainsFunc(id.Sources, inAccount)) {
			blocked = blocked || r.InForce()
			generation += r.Count / 2
		}
	}
	return blocked, min(generation, api.MaxGeneration)
}

// EndedByBlock reports whether the subject of a temporary key is blocked, or has been since the key was issued.
func (t *tables) EndedByBlock(id *api.TemporaryID) bool {
	blocked, generation := t.BlocksOf(id)
	return blocked || id.Generation < generation
}

// withCreator returns a new key with the creator that follows from the command's actor.
func (s *State) withCreator(key api.AccessKey) api.AccessKey {
	if s.SharedLevel() < featureSubjectBlocks {
		return key
	}
	origin := s.actor.Key
	if id, ok := api.ParseTemporaryID(origin); ok {
		origin = id.Origin()
	}
	switch by, known := sortedmap.Get(s.keys, origin); {
	case known && by.Trust.Issuer != "":
		key.Creator = api.KeyCreator{Issuer: by.Trust.Issuer, Key: s.actor.Key}
	case known:
		key.Creator = by.Creator
	}
	return key
}
