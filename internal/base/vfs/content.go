package vfs

// The bytes of a simulated file are a sparse table of copy-on-write pages. A content changes the pages that it owns in place. A page
// with another owner is shared with a clone or with the file's other content, and is copied before a write.

const (
	pageSize   = 4096
	sectorSize = 512
)

// owner identifies the content that may modify a page. Only its address matters.
type owner struct{ _ byte }

type page struct {
	owner *owner
	data  [pageSize]byte
}

// content is one state of a file. Pages beyond the table and nil pages are zeros.
type content struct {
	owner *owner
	pages []*page
	size  int64
}

func (c *content) page(i int) *page {
	if i < len(c.pages) {
		return c.pages[i]
	}
	return nil
}

func (c *content) set(i int, p *page) {
	if p == nil && i >= len(c.pages) {
		return
	}
	for i >= len(c.pages) {
		c.pages = append(c.pages, nil)
	}
	c.pages[i] = p
}

// read copies bytes from off into p, and returns how many lie before the end of the file.
func (c *content) read(p []byte, off int64) int {
	if off >= c.size {
		return 0
	}
	p = p[:min(int64(len(p)), c.size-off)]
	for done := 0; done < len(p); {
		at := off + int64(done)
		part := p[done:min(len(p), done+pageSize-int(at%pageSize))]
		if pg := c.page(int(at / pageSize)); pg != nil {
			copy(part, pg.data[at%pageSize:])
		} else {
			clear(part)
		}
		done += len(part)
	}
	return len(p)
}

// writablePage returns page i for modification, and copies it first if it is shared.
func (c *content) writablePage(i int) *page {
	pg := c.page(i)
	if pg != nil && pg.owner == c.owner {
		return pg
	}
	copied := &page{owner: c.owner}
	if pg != nil {
		copied.data = pg.data
	}
	c.set(i, copied)
	return copied
}

// apply applies one change, and calls touched for every affected page.
func (c *content) apply(ch change, touched func(i int)) {
	if ch.data == nil {
		c.resize(ch.size, touched)
		return
	}
	p, off := ch.data, ch.off
	for len(p) > 0 {
		i := int(off / pageSize)
		touched(i)
		n := copy(c.writablePage(i).data[off%pageSize:], p)
		p, off = p[n:], off+int64(n)
	}
	c.size = max(c.size, off)
}

// resize changes the size. Truncated bytes read as zeros if the file grows again.
func (c *content) resize(size int64, touched func(i int)) {
	if size < c.size {
		keep := int((size + pageSize - 1) / pageSize)
		for i := keep; i < len(c.pages); i++ {
			touched(i)
		}
		c.truncatePages(keep)
		if tail := size % pageSize; tail != 0 && c.page(keep-1) != nil {
			touched(keep - 1)
			clear(c.writablePage(keep - 1).data[tail:])
		}
	}
	c.size = size
}

func (c *content) truncatePages(keep int) {
	if keep < len(c.pages) {
		clear(c.pages[keep:])
		c.pages = c.pages[:keep]
	}
}

// change is one operation on a file that is not durable yet: a write of data at off, or a new size.
type change struct {
	seq     uint64
	data    []byte
	off     int64
	size    int64 // the new size when data is nil
	outcome writeOutcome
}

// resizes reports whether the change only sets a new size.
func (c *change) resizes() bool { return c.data == nil }

// sizeOnly returns a change that extends the file as the write c does, but writes no bytes.
func (c *change) sizeOnly() change { return change{data: []byte{}, off: c.off + int64(len(c.data))} }

// inode is a file or a directory.
//
// Invariant: a page that durable is about to change is not shared with live, because live has already applied the same change.
type inode struct {
	dir *directory // nil: a file

	live    content  // what reads return
	durable content  // what survives a power failure
	touched []int    // pages of live that may differ from durable
	pending []change // since the last sync, in order
	lost    bool     // a sync failed: live shows data that will never be durable
	listed  bool     // in Disk.unsynced

	bad      map[int64]bool // unreadable sectors
	modified int64          // Info.Modified: the number of the latest external change of the whole file
}

func newFile() *inode {
	return &inode{live: content{owner: new(owner)}, durable: content{owner: new(owner)}}
}

func (n *inode) touch(i int) { n.touched = append(n.touched, i) }

// sync makes the pending changes durable. Pages of an earlier failed sync stay lost. It returns the writes that were lost or
// misdirected. Reads no longer show those writes, as if the pages had been read from the medium again.
func (n *inode) sync() (faulty []change) {
	for _, c := range n.pending {
		if c.outcome != writeStored {
			faulty = append(faulty, c)
			c = c.sizeOnly()
		}
		n.durable.apply(c, func(int) {})
	}
	n.pending = nil
	switch {
	case n.lost:
	case len(faulty) > 0:
		n.restart(nil)
	default:
		n.touched = n.touched[:0]
	}
	return faulty
}

// lose simulates a failed sync: the pending changes will never be durable, but reads still show them.
func (n *inode) lose() {
	n.pending = nil
	n.lost = true
}

// restart resets the live content to the durable content, and then applies the changes that survived.
func (n *inode) restart(survivors []change) {
	n.live.truncatePages(int((n.durable.size + pageSize - 1) / pageSize))
	for _, i := range n.touched {
		n.live.set(i, n.durable.page(i))
	}
	n.live.size = n.durable.size
	n.touched = n.touched[:0]
	n.lost = false
	n.pending = survivors
	for _, c := range survivors {
		n.live.apply(c, n.touch)
	}
}

// clone returns a new file with the durable content of n.
func (n *inode) clone() *inode {
	n.durable.owner = new(owner) // the existing pages are now shared, so writes must copy them
	return newFileOf(&n.durable)
}

// newFileOf returns a file that shares the pages of from. No content may own those pages.
func newFileOf(from *content) *inode {
	c := newFile()
	for _, content := range []*content{&c.durable, &c.live} {
		content.pages = append([]*page(nil), from.pages...)
		content.size = from.size
	}
	return c
}
