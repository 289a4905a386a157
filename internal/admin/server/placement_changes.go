package server

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/admin/lookup"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// byOperator is the recorded reason for relocations that the admin API starts.
const byOperator = "an operator asked for it"

func (h *placementHandlers) changePlacement(ctx context.Context, c *adminapi.PlacementChange) (l adminapi.Layout, err error) {
	table := h.Meta.Table()
	if err := requireTable(table); err != nil {
		return l, err
	}
	s, q, err := lookup.Layout(table, c.Subject)
	if err != nil {
		return l, err
	}
	r := table.Relocation(q.ID)
	switch c.Do {
	case "move", "split", "merge":
		l, err = h.relocateManually(ctx, table, s, q, c)
	case "pin", "unpin":
		l = (&inventory{table: table}).layout(s, q, r)
		l.Pinned = c.Do == "pin"
		if !c.DryRun {
			err = h.Meta.Change(ctx, &meta.Pin{Subject: s, Pinned: l.Pinned})
		}
	case "cancel":
		if r != nil && r.Method == api.Retiring {
			r = nil
		}
		l = (&inventory{table: table}).layout(s, q, r)
		if r != nil && !c.DryRun {
			err = h.Meta.Change(ctx, &meta.CancelRelocation{Subject: s})
		}
	default:
		err = errUnknownAction(c.Do, "a queue or topic", "move, split, merge, pin, unpin or cancel")
	}
	for _, o := range table.Nodes() {
		if o.Admin != "" && o.ID != h.ID && !o.IsUnreachableLoopback(o.Admin) && !h.Withholds(o.ID) {
			l.Admins = append(l.Admins, o.Admin)
		}
	}
	return l, err
}

// relocateManually starts the relocation that an operator's change needs, if any. A dry run only returns the plan.
func (h *placementHandlers) relocateManually(ctx context.Context, table *meta.Table, s meta.Subject, q *api.Queue,
	c *adminapi.PlacementChange) (l adminapi.Layout, err error) {
	if err := checkPlacementChange(table, q, c); err != nil {
		return l, err
	}
	if c.Method == "" && table.GetsOrderedDeadLetters(q.ID) {
		c.Method = api.Copying.String()
	}
	if command, ok := spareFor(table, q, c); ok {
		return h.moveToSpare(ctx, s, command, c)
	}
	v := &inventory{table: table}
	if c.DryRun || len(c.To) == 0 {
		v = h.fetchFullInventory(ctx, table, table.DataSets())
		h.countShards(ctx, v, s, q)
	}
	command, r, err := v.relocationFor(s, q, c)
	if err != nil {
		return l, err
	}
	l = v.layout(s, q, r)
	if r != nil && c.Do == "move" && byCopying(q, c) {
		l.Remaining = v.shards(toCopy(q.AfterRelocation(r), c))
	}
	l.Pinned = l.Pinned || c.Pin
	if c.DryRun {
		if command != nil {
			l.Relocation = new(v.planned(r))
		}
		return l, nil
	}
	if c.Pin { // pin first, or the controller might undo the relocation immediately
		err = h.Meta.Change(ctx, &meta.Pin{Subject: s, Pinned: true})
	}
	if err == nil && command != nil {
		err = h.Meta.Change(ctx, command)
	}
	var refusal *api.Error
	switch {
	case errors.Is(err, api.ErrRelocating):
		err = adminapi.Errorf(adminapi.CodeBusy, "another move, split or merge of %s has just begun", q.Name)
	case errors.As(err, &refusal):
		err = cannotRelocate(c, refusal)
	}
	return l, err
}

func cannotRelocate(c *adminapi.PlacementChange, refusal *api.Error) error {
	return adminapi.Errorf(adminapi.CodeConflict, "%s %s: %s", c.Kind(), c.Name, refusal.Text)
}

// relocationFor returns the relocation that a change needs, and the command that starts it. The command is nil if that relocation is
// already in progress. Both are nil if the queue already has the requested placement.
func (v *inventory) relocationFor(s meta.Subject, q *api.Queue, c *adminapi.PlacementChange) (*meta.Relocate, *api.Relocation, error) {
	if r := v.table.Relocation(q.ID); r != nil {
		return nil, r, v.checkSameGoal(r, q, c)
	}
	command, err := v.command(q, c)
	if command == nil {
		return nil, nil, err
	}
	if command.Way == api.Sealing && v.table.GetsOrderedDeadLetters(q.ID) {
		return nil, nil, adminapi.Errorf(adminapi.CodeConflict, "queue %s keeps the dead letters of FIFO groups in order, so it cannot be split, merged "+
			"or sealed; to move it to another set: cmq queue move %s --to SET", q.Name, q.Name)
	}
	if slices.ContainsFunc(v.table.Tasks(), func(t meta.Task) bool { return t.Kind == meta.OpenShard && t.Shard.Queue() == q.ID }) {
		return nil, nil, adminapi.Errorf(adminapi.CodeBusy, "%s was just created or restored, and %s has not finished "+
			"preparing its storage; try again in a moment", q.Name, api.NameSets(setsOf(q.Shards)))
	}
	command.Subject, command.Epoch, command.Why = s, q.Placement.Epoch(), byOperator
	if c.Do == "move" && command.Way == api.Sealing && len(command.Sets) < len(q.ActiveShards()) {
		command.Why = api.MoveOntoShard
	}
	command.Sets = slices.Sorted(slices.Values(command.Sets)) // new shards are numbered in this order, whether the operator or the node chose the sets
	r, refusal := v.table.Preview(command)
	if refusal != nil {
		return nil, nil, cannotRelocate(c, refusal)
	}
	return command, r, nil
}

// checkSameGoal returns an error unless the relocation in progress leads to the placement that the change asks for.
func (v *inventory) checkSameGoal(r *api.Relocation, q *api.Queue, c *adminapi.PlacementChange) error {
	switch {
	case r.Method == api.Retiring:
		return adminapi.Errorf(adminapi.CodeBusy, "a sealed shard of %s on set %d is empty, and is being removed", q.Name, r.From[0].Set)
	case r.Stage == api.Cancelling:
		return adminapi.Errorf(adminapi.CodeBusy, "a %s of %s to %s is being cancelled", r.Verb(), q.Name, api.NameSets(setsOf(r.To)))
	}
	more, err := v.command(q.AfterRelocation(r), c)
	oneOfSeveral := more != nil && more.Way == api.Copying && r.Method == api.Copying && r.To[0].Set == c.To[0] && (c.From == 0 || c.From == r.From[0].Set)
	if more == nil && err == nil || oneOfSeveral {
		return nil
	}
	return adminapi.Errorf(adminapi.CodeConflict, "a %s of %s to %s is in progress (%s); wait until it ends, or cancel it; see: cmq cluster moves",
		r.Verb(), q.Name, api.NameSets(setsOf(r.To)), r.Reason)
}

// checkPlacementChange rejects changes that are invalid regardless of the queue's current placement.
func checkPlacementChange(table *meta.Table, q *api.Queue, c *adminapi.PlacementChange) error {
	sets := table.DataSets()
	for i, set := range c.To {
		if slices.Contains(c.To[:i], set) {
			return adminapi.Errorf(adminapi.CodeInvalidRequest, "set %d is named twice", set)
		}
		if err := checkSet(sets, set); err != nil {
			return err
		}
	}
	split := c.Do == "split"
	switch {
	case c.From != 0 && !slices.Contains(sets, c.From):
		return checkSet(sets, c.From)
	case c.Method != "" && c.Method != api.Sealing.String() && c.Method != api.Copying.String():
		return adminapi.Errorf(adminapi.CodeInvalidRequest, "unknown relocation method %q; use sealing or copying", c.Method)
	case c.Topic && (c.Do != "move" || c.Method == api.Sealing.String()):
		return adminapi.Errorf(adminapi.CodeInvalidRequest, "a topic is stored on a single set, and can be moved only by copying")
	case c.Do == "move" && len(c.To) != 1, c.Do == "merge" && len(c.To) > 1:
		return adminapi.Errorf(adminapi.CodeInvalidRequest, "a %s needs exactly one destination set", c.Do)
	case c.Do == "move" && c.From == c.To[0]:
		return adminapi.Errorf(adminapi.CodeInvalidRequest, "the source and the destination of the move are both set %d", c.From)
	case split && (len(c.To) == 1 || c.Shards == 1 || c.Shards < 0):
		return adminapi.Errorf(adminapi.CodeInvalidRequest, "a split needs at least two shards; to get a single shard, run: cmq queue merge %s", q.Name)
	case split && q.Ordered():
		return adminapi.Errorf(adminapi.CodeConflict, "queue %s keeps the order of its messages (maxInFlight is 1), so it must have a single shard; "+
			"to move it to a less busy set: cmq queue move %s --to SET", q.Name, q.Name)
	case q.Attributes.Keyed() && (split || c.Do == "merge" && len(q.Shards) > 1):
		return adminapi.Errorf(adminapi.CodeConflict, "queue %s is FIFO, deduplicates or has maxInFlightPerGroup, so it keeps the number of shards "+
			"with which it was created; to move a shard to another set: cmq queue move %s --from SET --to SET", q.Name, q.Name)
	case split && len(sets) == 1:
		return errOneSet(sets[0])
	case split && c.Shards > len(sets):
		return adminapi.Errorf(adminapi.CodeConflict, "%d shards need one replica set each, but the cluster has only %d sets for messages: %s",
			c.Shards, len(sets), api.NameSets(sets))
	}
	return nil
}

// checkSet returns an error if set is not one of the data sets.
func checkSet(sets []api.SetID, set api.SetID) error {
	switch {
	case slices.Contains(sets, set):
		return nil
	case len(sets) == 1:
		return errOneSet(sets[0])
	}
	return adminapi.Errorf(adminapi.CodeNotFound, "there is no set %d for messages; choose from %s", set, api.NameSets(sets))
}

func errOneSet(set api.SetID) error {
	return adminapi.Errorf(adminapi.CodeConflict, "the cluster has only one replica set for messages, set %d, so there is no other set to move to; "+
		"a cluster of three or more nodes has one set per node (to try it: cmq dev --nodes 3)", set)
}

// command returns the method, shard and target sets of the relocation that a change needs. It returns nil if none is needed, and
// with an error.
func (v *inventory) command(q *api.Queue, c *adminapi.PlacementChange) (*meta.Relocate, error) {
	active, sets := q.ActiveShards(), c.To
	switch {
	case c.Do == "move", c.Do == "merge" && len(active) == 1 && len(sets) == 1:
		return moveCommand(q, c)
	case len(sets) > 0:
	case c.Do == "merge":
		sets = v.chooseSets(active, 1)
	case c.Shards == 0:
		sets = v.chooseSets(active, max(2, len(setsOf(active))))
	default:
		sets = v.chooseSets(active, c.Shards)
	}
	if len(sets) == len(active) && slices.Equal(slices.Sorted(slices.Values(sets)), setsOf(active)) {
		return nil, nil
	}
	return &meta.Relocate{Way: api.Sealing, Sets: sets}, nil
}

func moveCommand(q *api.Queue, c *adminapi.PlacementChange) (*meta.Relocate, error) {
	active, to := q.ActiveShards(), c.To[0]
	if c.From == 0 && q.ShardedByKey() {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "queue %s has %d shards, on %s; choose the shard to move with --from",
			q.Name, len(active), api.NameSets(setsOf(active)))
	}
	if c.From == 0 && len(active) > 1 {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "queue %s has %d active shards, on %s; choose the shard to move with --from, "+
			"or merge them: cmq queue merge %s --to %d",
			q.Name, len(active), api.NameSets(setsOf(active)), q.Name, to)
	}
	from, movable := cmp.Or(c.From, active[0].Set), setsOf(active)
	if byCopying(q, c) {
		if shards := toCopy(q, c); len(shards) > 0 {
			return &meta.Relocate{Way: api.Copying, Ordinal: shards[0].ID.Ordinal(), Sets: c.To}, nil
		}
		movable = setsOf(q.Shards)
	}
	switch isMovable := slices.Contains(movable, from); {
	case from == to, !isMovable && slices.Contains(movable, to):
		return nil, nil
	case !isMovable && slices.Contains(setsOf(q.Shards), from):
		return nil, adminapi.Errorf(adminapi.CodeConflict, "the shard of %s on set %d is already sealed (it accepts no new messages); use --copy to move its remaining messages",
			q.Name, from)
	case !isMovable:
		return nil, adminapi.Errorf(adminapi.CodeConflict, "%s %s has no shard on set %d; it is on %s",
			c.Kind(), q.Name, from, api.NameSets(setsOf(q.Shards)))
	}
	others := slices.DeleteFunc(setsOf(active), func(set api.SetID) bool { return set == from || set == to })
	return &meta.Relocate{Way: api.Sealing, Sets: append(others, to)}, nil
}

// byCopying reports whether a move is by copying.
func byCopying(q *api.Queue, c *adminapi.PlacementChange) bool {
	return c.Method == api.Copying.String() || c.Method == "" && (c.Topic || q.Ordered() || q.Linked() || q.Attributes.Keyed())
}

// toCopy lists, in order, the shards that a move by copying still has to copy. A merge leaves sealed shards where they are.
func toCopy(q *api.Queue, c *adminapi.PlacementChange) []api.Shard {
	return slices.DeleteFunc(activeFirst(q), func(s api.Shard) bool {
		return s.Set == c.To[0] || c.From != 0 && s.Set != c.From || s.Sealed && c.Do == "merge"
	})
}

// activeFirst returns the shards in the order in which they leave a set. Active shards go first, so that the set soon receives no
// new messages.
func activeFirst(q *api.Queue) []api.Shard {
	return slices.Concat(q.ActiveShards(), slices.DeleteFunc(slices.Clone(q.Shards), func(s api.Shard) bool { return !s.Sealed }))
}

// chooseSets picks count sets for a queue. It prefers the sets of the active shards, fullest first, so that few messages stay behind
// in sealed shards. Among the other sets it prefers those that respond, then those with a different leader, then those with the
// least load.
func (v *inventory) chooseSets(active []api.Shard, count int) (sets []api.SetID) {
	messages := func(s api.Shard) int64 { return new(v.load(s)).Messages() }
	for _, s := range slices.SortedStableFunc(slices.Values(active), func(a, b api.Shard) int { return cmp.Compare(messages(b), messages(a)) }) {
		if len(sets) < count && !slices.Contains(sets, s.Set) {
			sets = append(sets, s.Set)
		}
	}
	for len(sets) < count {
		others := slices.DeleteFunc(v.table.DataSets(), func(set api.SetID) bool { return slices.Contains(sets, set) })
		sets = append(sets, lightest(others, func(set api.SetID) []int64 {
			s := v.sets[set]
			if s == nil || v.table.KeylessNode(set, active) != 0 {
				return []int64{1}
			}
			shared := slices.DeleteFunc(slices.Clone(sets), func(o api.SetID) bool { return v.sets[o] == nil || v.sets[o].leader != s.leader })
			return []int64{0, int64(len(shared)), s.work, int64(len(s.shards))}
		}))
	}
	return sets
}

// lightest returns the first set with the smallest weights, compared lexicographically.
func lightest(sets []api.SetID, weights func(api.SetID) []int64) api.SetID {
	return slices.MinFunc(sets, func(a, b api.SetID) int { return slices.Compare(weights(a), weights(b)) })
}
