package vfs

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"syscall"
)

// This file changes the files of a simulated disk from outside the running program, like bit rot or a person with cp, mv and rm.
// Every change is durable at once. A program that has a file open keeps the file that it opened.

// Corrupt simulates bit rot. It passes n bytes of a file at off to edit, which modifies them. This changes both the readable and the
// durable content.
func (d *Disk) Corrupt(name string, off int64, n int, edit func(p []byte)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	node, err := d.file("corrupt", name)
	if err != nil {
		return err
	}
	if off < 0 || off+int64(n) > node.live.size {
		return fail("corrupt", name, fmt.Errorf("bytes %d to %d of %d", off, off+int64(n), node.live.size))
	}
	p := make([]byte, n)
	for _, c := range []*content{&node.live, &node.durable} {
		if n := min(int64(n), c.size-off); n > 0 {
			c.read(p, off)
			edit(p[:n])
			c.apply(change{data: p[:n], off: off}, node.touch)
		}
	}
	d.faults.counts.Overwritten += n
	return nil
}

// Flip inverts one bit (0 to 7) of the byte at off of a file: see Corrupt.
func (d *Disk) Flip(name string, off int64, bit uint) error {
	return d.Corrupt(name, off, 1, func(p []byte) { p[0] ^= 1 << bit })
}

// BadSectors makes the 512-byte sectors that hold bytes off to off+n of a file unreadable. Reads and partial writes of such a sector
// fail with EIO. A write of the whole sector repairs it.
func (d *Disk) BadSectors(name string, off, n int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	node, err := d.file("damage", name)
	if err != nil {
		return err
	}
	if off < 0 || n <= 0 || off+n > node.live.size {
		return fail("damage", name, fmt.Errorf("bytes %d to %d of %d", off, off+n, node.live.size))
	}
	if node.bad == nil {
		node.bad = map[int64]bool{}
	}
	for s := off / sectorSize; s <= (off+n-1)/sectorSize; s++ {
		node.bad[s] = true
	}
	return nil
}

// HasBadSectors reports whether any file has unreadable sectors.
func (d *Disk) HasBadSectors() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.walk() {
		if len(n.bad) > 0 {
			return true
		}
	}
	return false
}

// Shorten truncates a file to size.
func (d *Disk) Shorten(name string, size int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.file("shorten", name)
	if err != nil {
		return err
	}
	if size < 0 || size >= n.live.size {
		return fail("shorten", name, fmt.Errorf("to %d of %d bytes", size, n.live.size))
	}
	n.sync()
	for _, c := range []*content{&n.live, &n.durable} {
		if size < c.size {
			c.resize(size, n.touch)
		}
	}
	n.clearBadSectors(size, maxOffset)
	d.countFileDamage(n)
	return nil
}

// RemoveExternally removes a file, or a directory with all its contents.
func (d *Disk) RemoveExternally(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir, base, err := d.existing("vanish", name)
	if err != nil {
		return err
	}
	dir.put(base, nil)
	d.countFileDamage()
	return nil
}

// Exchange exchanges two files or directories.
func (d *Disk) Exchange(one, other string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	a, nameA, err := d.existing("exchange", one)
	if err != nil {
		return err
	}
	b, nameB, err := d.existing("exchange", other)
	if err != nil {
		return err
	}
	x, y := a.live[nameA].copy(), b.live[nameB].copy()
	a.put(nameA, y)
	b.put(nameB, x)
	d.countFileDamage(x, y)
	return nil
}

// SavedCopy is an immutable copy of a file or a directory tree, as programs saw it when it was saved. It belongs to no disk.
type SavedCopy struct{ node *inode }

// Save copies a file or a directory tree.
func (d *Disk) Save(name string) (*SavedCopy, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.lookup(clean(name))
	if n == nil {
		return nil, fail("keep", name, fs.ErrNotExist)
	}
	return &SavedCopy{n.copy()}, nil
}

// Restore creates or replaces a file or directory with a saved copy, which may be an older version or come from another disk. The
// root cannot be replaced, but its entries can.
func (d *Disk) Restore(k *SavedCopy, name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir, base, err := d.parent("put", clean(name))
	if err != nil {
		return err
	}
	if base == "" {
		return fail("put", name, syscall.EBUSY)
	}
	n := k.node.copy()
	dir.dir.put(base, n)
	d.countFileDamage(n)
	return nil
}

// countFileDamage counts an external change of a whole file, and recomputes the used space.
func (d *Disk) countFileDamage(changed ...*inode) {
	d.faults.counts.WholeFiles++
	for _, n := range changed {
		n.modified = int64(d.faults.counts.WholeFiles)
	}
	d.used, d.nodes = sizes(d.root)
}

func (d *Disk) file(op, name string) (*inode, error) {
	n := d.lookup(clean(name))
	if n == nil || n.dir != nil {
		return nil, fail(op, name, fs.ErrNotExist)
	}
	return n, nil
}

// existing returns the parent directory and the base name of an existing file or directory.
func (d *Disk) existing(op, name string) (*directory, string, error) {
	n, base, err := d.parent(op, clean(name))
	if err != nil {
		return nil, "", err
	}
	if n.dir.live[base] == nil {
		return nil, "", fail(op, name, fs.ErrNotExist)
	}
	return n.dir, base, nil
}

// put points a name to an inode, or removes the name if n is nil. It makes this and all earlier changes of the directory durable.
func (dir *directory) put(name string, n *inode) {
	dir.sync()
	c := nameChange{name: name, node: n}
	c.apply(dir.live)
	c.apply(dir.durable)
}

// overwrite changes both the readable and the durable content, without extending the file.
func (n *inode) overwrite(off int64, data []byte) {
	for _, c := range []*content{&n.live, &n.durable} {
		if rest := c.size - off; rest > 0 {
			c.apply(change{data: data[:min(int64(len(data)), rest)], off: off}, n.touch)
		}
	}
}

// copy returns an independent, fully durable copy of the live content of a file or directory.
func (n *inode) copy() *inode {
	if n.dir == nil {
		n.live.owner, n.durable.owner = new(owner), new(owner) // the existing pages are now shared, so writes must copy them
		return newFileOf(&n.live)
	}
	c := newDirectory()
	for name, child := range n.dir.live {
		copied := child.copy()
		c.dir.durable[name], c.dir.live[name] = copied, copied
	}
	return c
}

const maxOffset = int64(1) << 62

// unreadable reports whether bytes off to end overlap a bad sector.
func (n *inode) unreadable(off, end int64) bool {
	if len(n.bad) == 0 || end <= off {
		return false
	}
	for s := off / sectorSize; s <= (end-1)/sectorSize; s++ {
		if n.bad[s] {
			return true
		}
	}
	return false
}

// clearBadSectors makes the sectors readable that lie wholly within off to end.
func (n *inode) clearBadSectors(off, end int64) {
	for _, s := range slices.Collect(maps.Keys(n.bad)) {
		if s*sectorSize >= off && (s+1)*sectorSize <= end {
			delete(n.bad, s)
		}
	}
}

// Files lists the paths of all files a program would see now, in lexical order.
func (d *Disk) Files() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.walk()))
}

// Size returns the size of a file, or the total size of the files below a directory. It returns -1 if the name does not exist.
func (d *Disk) Size(name string) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.lookup(clean(name))
	if n == nil {
		return -1
	}
	bytes, _ := sizes(n)
	return bytes
}
