package msgindex

import "errors"

// cursor iterates over a level once, in ascending order of lanes. It reads only the blocks that may have the requested lanes.
type cursor struct {
	r  *reader
	lv *level
	i  int // the current block
}

// lane calls f with the level's runs of a lane, block by block. It does not read blocks for which skip, if not nil, returns true.
// For an unreadable block, f gets the damage and the block's directory entry instead of runs.
func (c *cursor) lane(k Key, skip func(e *entry) bool, f func(runs []Run, e *entry, damage *DamageError) error) error {
	for c.i+1 < len(c.lv.blocks) && c.lv.blocks[c.i+1].key.less(k) {
		c.i++
	}
	for ; c.i < len(c.lv.blocks) && !k.less(c.lv.blocks[c.i].key); c.i++ {
		e := &c.lv.blocks[c.i]
		if skip == nil || !skip(e) {
			runs, err := c.r.part(c.lv, c.i, k)
			damage, damaged := errors.AsType[*DamageError](err)
			if err != nil && !damaged {
				return err
			}
			if len(runs) > 0 || damage != nil {
				if err := f(runs, e, damage); err != nil {
					return err
				}
			}
		}
		// The next lane may begin in this block too.
		if c.i+1 == len(c.lv.blocks) || k.less(c.lv.blocks[c.i+1].key) {
			break
		}
	}
	return nil
}
