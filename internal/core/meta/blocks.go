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

// Limits for the records of blocks in force.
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
	return "subject " + b.Subject + " of " + cmp.Or(b.Issuer, "any issuer")
}

// execute writes a record even if the subject is blocked, because the other site may have unblocked it in the meantime.
func (c *BlockSubject) execute(s *State) Result {
	r := s.revocation(credentialOfBlock(c.SubjectBlock), false)
	switch {
	case s.SharedLevel() < api.FeatureSubjectBlocks:
		return Result{Err: api.ErrUpgradePending}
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
	if cancelled := s.cancellations(credentialOfBlock(c.SubjectBlock)); len(cancelled) > 0 {
		s.putRevocations(cancelled)
		s.changed()
	}
	return Result{}
}

// HasBlock reports whether exactly this block is in force.
func (t *tables) HasBlock(b api.SubjectBlock) bool {
	return slices.ContainsFunc(t.revocations.records.of(credentialOfBlock(b)), isBlockInForce)
}

// HasRoomForBlock reports whether the limits allow a block. by is as in Revocation.
func (t *tables) HasRoomForBlock(b api.SubjectBlock, by string) bool {
	if t.HasBlock(b) {
		return true
	}
	all, counts := 0, map[string]int{}
	for _, r := range t.revocations.records {
		if isBlockInForce(r) {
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
}

// Blocks lists the blocks by account, issuer and subject.
func (t *tables) Blocks() (list []Block) {
	for _, r := range t.revocations.records {
		if isBlockInForce(r) {
			list = append(list, Block{r.block(), time.UnixMilli(r.Time + t.clockOffset).UTC()})
		}
	}
	return slices.CompactFunc(list, func(a, b Block) bool { return a.SubjectBlock == b.SubjectBlock })
}

// blockIndex has the records of blocks, including removed blocks. It is immutable.
type blockIndex struct {
	all           []*Revocation
	byFingerprint map[string][]*Revocation
}

func indexBlocks(records Revocations) (x blockIndex) {
	for i := range records {
		if r := &records[i]; r.Kind == recordSubject {
			if x.byFingerprint == nil {
				x.byFingerprint = map[string][]*Revocation{}
			}
			fingerprint := api.SubjectFingerprint(r.block().Subject)
			x.all, x.byFingerprint[fingerprint] = append(x.all, r), append(x.byFingerprint[fingerprint], r)
		}
	}
	return x
}

// of returns the records that name the subject of a key, for any account and issuer.
func (x *blockIndex) of(id *api.TemporaryID) []*Revocation {
	found, candidates := slices.Clone(x.byFingerprint[id.Fingerprint]), x.all
	if len(x.all) > 0 && !id.MayBeShortened() {
		candidates = x.byFingerprint[api.SubjectFingerprint(id.Subject)]
	}
	for _, r := range candidates {
		if id.HasName(r.block().Subject) && !slices.Contains(found, r) {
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
		b, issuer := r.block(), t.IssuerOf(id)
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
	if s.SharedLevel() < api.FeatureSubjectBlocks {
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
