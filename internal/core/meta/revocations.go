package meta

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// A revocation disables or deletes an access key, a user or an account. Unlike other changes, either of two linked sites may make a
// revocation at any time, and no failover undoes it. Each site records its revocations, and the sites merge their records in both
// directions, regardless of which site owns the metadata.
//
// Enabling a key, user or account, or creating it again, cancels the records that the site has at that moment. A revocation that the
// site has not received yet stays in force, so a revocation wins over a concurrent enable.
//
// The record of a deletion is kept even after the sites are unlinked. It removes a key that a rebuilt site still has in its
// configuration.

// Credential identifies an access key, a user, an account or a blocked subject.
type Credential struct {
	Kind byte   // recordKey, recordUser, recordAccount or recordSubject
	ID   string // the id of the key, the number of the user or account, or see credentialOfBlock
}

// Revocation records that one cluster has disabled or deleted one credential.
type Revocation struct {
	Credential
	Cluster uint64
	// Count is odd while the revocation is in force. Only Cluster raises it to an odd number; either site raises it to the next even number to cancel
	// the revocation. So of two records the one with the higher count is the newer one.
	Count   uint64
	Deleted bool  // otherwise it was disabled
	Time    int64 // of the last change, in Unix milliseconds; used to discard the oldest records first, and to break ties

	By string // the account whose administrator has made the revocation; empty for an operator
}

// InForce reports whether the revocation has not been cancelled.
func (r *Revocation) InForce() bool { return r.Count%2 == 1 }

// supersedes reports whether r is newer than old, a record for the same credential and cluster. Their counts are equal if both sites
// have cancelled the revocation.
func (r *Revocation) supersedes(old *Revocation) bool {
	if r.Count == old.Count && r.Deleted != old.Deleted {
		return r.Deleted
	}
	return cmp.Or(cmp.Compare(r.Count, old.Count), cmp.Compare(r.Time, old.Time), cmp.Compare(r.By, old.By)) > 0
}

func compareRevocations(a, b Revocation) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Cluster, b.Cluster))
}

// Revocations is a list of records, sorted by credential and cluster. A list that is stored in a table is immutable.
type Revocations []Revocation

// Missing returns the records of other that this list does not have, or has only in an older version.
func (list Revocations) Missing(other Revocations) (missing Revocations) {
	for _, r := range other {
		if at, found := slices.BinarySearchFunc(list, r, compareRevocations); !found || r.supersedes(&list[at]) {
			missing = append(missing, r)
		}
	}
	return missing
}

// of returns the records of one credential.
func (list Revocations) of(c Credential) Revocations {
	from, _ := slices.BinarySearchFunc(list, Revocation{Credential: c}, compareRevocations)
	to := from
	for to < len(list) && list[to].Credential == c {
		to++
	}
	return list[from:to]
}

func (list *Revocations) fields(f *form) {
	for i := range codec.List(&f.Form, (*[]Revocation)(list), 7) {
		r := &(*list)[i]
		unsigned(f, &r.Kind)
		text(f, &r.ID)
		unsigned(f, &r.Cluster)
		unsigned(f, &r.Count)
		f.Bool(&r.Deleted)
		signed(f, &r.Time)
		text(f, &r.By)
	}
}

// revocationState holds the revocation records in the tables.
type revocationState struct {
	records Revocations
	shared  bool       // see SharesRevocations
	sum     uint64     // hash of records; not encoded
	blocks  blockIndex // not encoded
}

func (v *revocationState) fields(f *form) {
	f.Bool(&v.shared)
	v.records.fields(f)
	if !f.Writes {
		v.set(v.records)
	}
}

func (v *revocationState) set(records Revocations) {
	v.records, v.sum, v.blocks = nil, 0, indexBlocks(records)
	if len(records) > 0 {
		f := newWriteForm(nil)
		records.fields(f)
		v.records, v.sum = records, xxhash.Sum64(f.Out)
	}
}

// putRevocations adds records or replaces their older versions. When the list is full, both sites discard the same records, so their
// lists still converge.
func (s *State) putRevocations(newer Revocations) {
	if len(newer) == 0 && len(s.revocations.records) <= maxAllAccountRevocationsAtLevel3 {
		return // a longer list may exceed the limits of a newly linked site, even without new records
	}
	list := slices.Clone(s.revocations.records)
	for _, r := range newer {
		if at, found := slices.BinarySearchFunc(list, r, compareRevocations); !found {
			list = slices.Insert(list, at, r)
		} else if r.supersedes(&list[at]) {
			list[at] = r
		}
	}
	var blocks Revocations // discarding one would let its subject in again
	for _, r := range list {
		if isBlockInForce(r) {
			blocks = append(blocks, r)
		}
	}
	list = slices.DeleteFunc(list, isBlockInForce)
	if s.SharedLevel() < featureFairRevocations {
		list = trimRevocationsAtLevel3(list)
	} else {
		list = trimRevocations(list, maxAllAccountRevocations)
	}
	list = append(list, blocks...)
	slices.SortFunc(list, compareRevocations)
	s.revocations.set(list)
}

// Revocations returns all records.
func (t *tables) Revocations() Revocations { return t.revocations.records }

// RevocationSum returns a hash of the records. It is equal at two sites that have the same records.
func (t *tables) RevocationSum() uint64 { return t.revocations.sum }

// SharesRevocations reports whether the other site is known to merge revocations, which requires featureRevocationRecords at
// both sites. Otherwise a revocation is an ordinary change: only the metadata owner makes it, and a forced failover can undo it.
func (t *tables) SharesRevocations() bool { return t.revocations.shared }

// KeyRevoked reports whether a key or trust rule is known to be disabled or deleted. An unknown id is not, because the
// other site may just have created it. A temporary key is revoked with any key or rule of its chain, and by a block.
func (t *Table) KeyRevoked(id string) bool {
	if temporary, ok := api.ParseTemporaryID(id); ok {
		return t.KeyRevoked(temporary.Rule) || slices.ContainsFunc(temporary.Sources, t.KeyRevoked) || t.EndedByBlock(&temporary)
	}
	if key := t.Key(id); key != nil {
		return !t.Usable(key)
	}
	return slices.ContainsFunc(t.Revocations().of(Credential{recordKey, id}), func(r Revocation) bool { return r.InForce() })
}

// Revokes reports whether a command disables or deletes an access key, a user or an account, or blocks a subject.
func Revokes(c Command) bool {
	_, e := effectOf(c)
	_, blocks := c.(*BlockSubject)
	return blocks || e == disables || e == deletes
}

// effect is what a command does to a credential.
type effect uint8

const (
	enables effect = iota + 1 // or creates
	disables
	deletes
)

// effectOf returns the credential that a command changes, and how. The effect is 0 for a command that does not concern a credential.
func effectOf(c Command) (Credential, effect) {
	switch c := c.(type) {
	case *PutKey:
		return Credential{recordKey, c.Key.ID}, enables
	case *AddKey:
		return Credential{recordKey, c.Key.ID}, enables
	case *AddTrustRule:
		return Credential{recordKey, c.Rule.ID}, enables
	case *CreateUser:
		return Credential{recordUser, c.User.Number}, enables
	case *CreateAccount:
		return Credential{recordAccount, c.Account.Number}, enables
	case *EnableKey:
		return Credential{recordKey, c.ID}, enableEffect(c.Enabled)
	case *EnableUser:
		return Credential{recordUser, c.Number}, enableEffect(c.Enabled)
	case *EnableAccount:
		return Credential{recordAccount, c.Number}, enableEffect(c.Enabled)
	case *DeleteKey:
		return Credential{recordKey, c.ID}, deletes
	case *DeleteUser:
		return Credential{recordUser, c.Number}, deletes
	case *DeleteAccount:
		return Credential{recordAccount, c.Number}, deletes
	}
	return Credential{}, 0
}

func enableEffect(on bool) effect {
	if on {
		return enables
	}
	return disables
}

// executeAndRecord executes a command and updates the revocation records to match its result.
func (s *State) executeAndRecord(c Command) Result {
	if s.level < featureRevocationRecords {
		return s.execute(c)
	}
	credential, e := effectOf(c)
	var keys []string
	if e == deletes && credential.Kind != recordKey {
		keys = sortedmap.Keys(s.keys)
	}
	before := s.version
	r := s.execute(c)
	if adopt, ok := c.(*AdoptRecords); ok && s.version != before && !s.revocations.shared {
		s.recordAdopted(adopt.Records)
	}
	switch {
	case r.Err != nil || e == 0:
	case s.version == before && (e == enables || !s.revocations.shared):
	case e == enables:
		s.putRevocations(s.cancellations(credential))
	default: // record it even if it was already disabled here: the other site may have enabled it in the meantime
		records := Revocations{s.revocation(credential, e == deletes)}
		for _, id := range keys {
			if _, left := sortedmap.Get(s.keys, id); !left {
				records = append(records, s.revocation(Credential{recordKey, id}, true))
			}
		}
		s.putRevocations(records)
		s.invalidateAdoptions()
		s.changed()
	}
	return r
}

// revocation returns this cluster's next record for a credential.
func (s *State) revocation(c Credential, deleted bool) Revocation {
	r := Revocation{Credential: c, Cluster: s.cluster, Count: 1, Deleted: deleted, Time: s.now}
	if s.actor.Account != api.Operators {
		r.By = s.actor.Account
	}
	if at, found := slices.BinarySearchFunc(s.revocations.records, r, compareRevocations); found {
		r.Count = (s.revocations.records[at].Count + 1) | 1
	}
	return r
}

// cancellations returns the records that cancel all revocations of a credential.
func (s *State) cancellations(c Credential) (list Revocations) {
	for _, r := range s.revocations.records.of(c) {
		if r.InForce() {
			r.Count, r.Time = r.Count+1, s.now
			list = append(list, r)
		}
	}
	return list
}

// recordAdopted updates the records after adopting from a metadata owner that keeps no revocation records. Otherwise a key that the
// owner has enabled would be disabled again once the owner is upgraded.
func (s *State) recordAdopted(adopted []GlobalRecord) {
	var records Revocations
	for _, x := range adopted {
		switch v := x.Value.(type) {
		case *api.AccessKey:
			if _, left := sortedmap.Get(s.keys, v.ID); x.Deleted && !left {
				records = append(records, s.revocation(Credential{recordKey, v.ID}, true))
			} else if !x.Deleted && v.Enabled {
				records = append(records, s.cancellations(Credential{recordKey, v.ID})...)
			}
		case *api.User:
			if !x.Deleted && v.Enabled {
				records = append(records, s.cancellations(Credential{recordUser, v.Number})...)
			}
		case *api.Account:
			if !x.Deleted && v.Enabled {
				records = append(records, s.cancellations(Credential{recordAccount, v.Number})...)
			}
		}
	}
	s.putRevocations(records)
}

// invalidateAdoptions makes the follower refuse any AdoptRecords that was computed before now, because such a command could undo a
// revocation.
func (s *State) invalidateAdoptions() {
	if s.IsMetadataFollower() {
		s.adoptions++
	}
}

// MergeRevocations stores revocation records from the other site and enforces those that are in force. It also records that the
// other site supports revocation records.
type MergeRevocations struct {
	From    uint64 // the cluster id of the other site
	Records Revocations
}

func (c *MergeRevocations) fields(f *form) {
	unsigned(f, &c.From)
	c.Records.fields(f)
}

func (c *MergeRevocations) execute(s *State) Result {
	if !s.sites.Linked() || s.sites.Other.Cluster != c.From {
		return Result{Err: api.ErrSitesChanged}
	}
	newer, sum := s.revocations.records.Missing(c.Records), s.revocations.sum
	s.putRevocations(newer)
	if s.revocations.shared && s.revocations.sum == sum {
		return Result{}
	}
	s.revocations.shared = true
	for _, r := range newer {
		if r.InForce() && slices.Contains(s.revocations.records.of(r.Credential), r) {
			s.enforce(&r)
		}
	}
	s.invalidateAdoptions()
	if !s.IsMetadataFollower() {
		s.globalSync.Version = MetadataVersion{s.sites.OwnerSince, s.globalSync.Version.Number + 1}
	}
	s.changed()
	return Result{}
}

// enforce applies a revocation from the other site. Unlike a command, it is never refused. It also removes or disables the last key
// of an account. If an account cannot be deleted because it has queues or topics here, enforce disables it instead.
func (s *State) enforce(r *Revocation) {
	if r.Kind == recordSubject { // the record itself is the block
		on := describeBlock(r.block()) + ", at site " + s.sites.Other.Name
		s.appendAudit(api.Audited{Action: "BlockSubject", On: on, Owner: r.block().Account})
		return
	}
	var done Command
	before := s.version
	deletion := map[byte]Command{recordKey: &DeleteKey{r.ID}, recordUser: &DeleteUser{r.ID}, recordAccount: &DeleteAccount{r.ID}}[r.Kind]
	old := s.auditedResource(deletion)
	switch key, found := sortedmap.Get(s.keys, r.ID); {
	case r.Kind == recordKey && found && r.Deleted:
		done = &DeleteKey{ID: r.ID}
		s.dropKey(r.ID)
		s.changedPermissions()
	case r.Kind == recordKey && found && key.Enabled:
		done = &EnableKey{ID: r.ID}
		key = new(*key)
		key.Enabled = false
		sortedmap.Set(s.keys, r.ID, key)
		s.changedPermissions()
	case r.Kind == recordUser && r.Deleted:
		done = &DeleteUser{Number: r.ID}
		s.execute(done)
	case r.Kind == recordUser:
		done = &EnableUser{Number: r.ID}
		s.execute(done)
	case r.Kind == recordAccount:
		done = &DeleteAccount{Number: r.ID}
		if !r.Deleted || s.execute(done).Err != nil {
			done = &EnableAccount{Number: r.ID}
			s.execute(done)
		}
	}
	if s.version != before {
		action, on := describeForAudit(done)
		s.appendAudit(withChanges(api.Audited{Action: action, On: on + ", at site " + s.sites.Other.Name}, old, s.auditedResource(deletion)))
	}
}
