package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// DefaultKeep is how many generations a destination keeps until a run sets another number. With two, a restore that is reading the
// newest generation is not disturbed when the next one completes.
const DefaultKeep = 2

// Newest selects the newest generation that is not partial, where a generation number is expected.
const Newest = 0

var (
	generationPattern = regexp.MustCompile(`^generations/([0-9]{6,9})\.json$`)
	// objectPattern matches all names that a run may delete if no generation needs them, including files whose write was
	// interrupted.
	objectPattern = regexp.MustCompile(`^(set-[0-9]{3,}/[^/]+|generations/[0-9]+\.json\.tmp|after-[0-9]{6,}/generations/[^/]+)$`)
)

func generationName(number int) string { return fmt.Sprintf("generations/%06d.json", number) }

// catalog holds the manifests of a destination. See the package comment for the files.
type catalog struct {
	place       Destination
	generations []*Manifest          // the readable manifests, oldest first
	newest      int                  // the highest number of a generation that is not partial, or 0; all later ones are partial
	stored      map[int]bool         // the generations that have a readable file in generations/, and not only backup.json
	damaged     map[int]*DamageError // generation files that cannot be parsed
	damagedHead *DamageError         // backup.json cannot be parsed; nil: it can, or does not exist
	locked      map[int]*KeyError    // generation files that need another key
	lockedHead  *KeyError            // likewise for backup.json
}

// readCatalog reads all manifests. It needs no lock: a generation that is deleted meanwhile is left out.
func readCatalog(ctx context.Context, from Destination) (*catalog, error) {
	c := &catalog{place: from, stored: map[int]bool{}, damaged: map[int]*DamageError{}, locked: map[int]*KeyError{}}
	// backup.json is read first and written last, so the file of its generation is in the list below.
	head, err := read(ctx, from, manifestName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.As(err, &c.damagedHead) && !errors.As(err, &c.lockedHead) {
		return nil, err
	}
	if err := c.readFolder(ctx, ""); err != nil {
		return nil, err
	}
	if head != nil {
		c.addHead(head)
	}
	if c.lockedHead != nil && len(c.locked) == 0 { // it is the only manifest of its generation
		return nil, c.lockedHead
	}
	c.newest = c.highest()
	if err := c.readFolder(ctx, c.partialFolder()); err != nil {
		return nil, err
	}
	slices.SortFunc(c.generations, func(a, b *Manifest) int { return a.Generation - b.Generation })
	return c, nil
}

func (c *catalog) readFolder(ctx context.Context, folder string) error {
	names, err := c.place.List(ctx, folder+"generations/")
	if err != nil {
		return err
	}
	for _, name := range names {
		match := generationPattern.FindStringSubmatch(strings.TrimPrefix(name, folder))
		if match == nil {
			continue
		}
		number, err := strconv.Atoi(match[1])
		if err != nil {
			return err
		}
		m, err := read(ctx, c.place, name)
		var damage *DamageError
		var locked *KeyError
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case errors.As(err, &damage):
			c.damaged[number] = damage
		case errors.As(err, &locked):
			c.locked[number] = locked
		case err != nil:
			return err
		default:
			m.Generation = number
			c.generations = append(c.generations, m)
			c.stored[number] = true
		}
	}
	return nil
}

// addHead adds the manifest in backup.json, which replaces the copy in its generation's file. Release 0.2.0 writes no generation number: its
// backup is the newest generation, unless an earlier run has given it a number already.
func (c *catalog) addHead(head *Manifest) {
	if head.Generation == 0 {
		head.Generation = c.highest() + 1
		for _, m := range c.generations {
			if m.Began.Equal(head.Began) && m.Ended.Equal(head.Ended) {
				head.Generation = m.Generation
			}
		}
	}
	c.generations = slices.DeleteFunc(c.generations, func(m *Manifest) bool { return m.Generation == head.Generation })
	c.generations = append(c.generations, head)
}

// highest returns the highest generation number in use, readable or not, or 0 if there is none.
func (c *catalog) highest() (number int) {
	for _, m := range c.generations {
		number = max(number, m.Generation)
	}
	for n := range c.damaged {
		number = max(number, n)
	}
	for n := range c.locked {
		number = max(number, n)
	}
	return number
}

// last returns the newest generation that can be read, or nil if there is none.
func (c *catalog) last() *Manifest {
	if len(c.generations) == 0 {
		return nil
	}
	return c.generations[len(c.generations)-1]
}

// find returns a generation. It never falls back to an older one if the newest is damaged: that is the operator's decision.
func (c *catalog) find(ctx context.Context, number int) (*Manifest, error) {
	if c.highest() == 0 {
		return nil, c.whyEmpty(ctx)
	}
	if number == Newest {
		number = c.newest
	}
	if number == 0 {
		return nil, fmt.Errorf("%s has only partial generations, which lack replica sets; cmq backup list names them, "+
			"and --generation selects one", c.place)
	}
	var numbers []string
	for _, m := range c.generations {
		if m.Generation == number {
			return m, nil
		}
		numbers = append(numbers, strconv.Itoa(m.Generation))
	}
	if locked := c.locked[number]; locked != nil {
		return nil, locked
	}
	if damage := c.damaged[number]; damage != nil {
		return nil, fmt.Errorf("generation %d cannot be used: %w; cmq backup list shows the others, and --generation selects one", number, damage)
	}
	return nil, fmt.Errorf("%s has no generation %d; it has: %s", c.place, number, strings.Join(numbers, ", "))
}

// whyEmpty returns the error for a destination without any generation.
func (c *catalog) whyEmpty(ctx context.Context) error {
	if c.damagedHead != nil {
		return fmt.Errorf("%s: %w", c.place, c.damagedHead)
	}
	if _, err := read(ctx, c.place, unfinishedName); err == nil || errors.As(err, new(*KeyError)) {
		return fmt.Errorf("the first backup in %s is not complete: run cmq backup create again to continue it", c.place)
	}
	return fmt.Errorf("there is no backup in %s: %w", c.place, fs.ErrNotExist)
}

// Read returns the manifest of a generation. The number may be Newest.
func Read(ctx context.Context, from Destination, generation int) (*Manifest, error) {
	c, err := readCatalog(ctx, from)
	if err != nil {
		return nil, err
	}
	return c.find(ctx, generation)
}

// List returns the generations of a destination, oldest first, and an error for each manifest that is damaged or needs another key.
func List(ctx context.Context, from Destination) (generations []*Manifest, damage []error, err error) {
	c, err := readCatalog(ctx, from)
	if err != nil {
		return nil, nil, err
	}
	if c.highest() == 0 {
		return nil, nil, c.whyEmpty(ctx)
	}
	for _, d := range c.damaged {
		damage = append(damage, d)
	}
	for _, locked := range c.locked {
		damage = append(damage, locked)
	}
	if c.damagedHead != nil {
		damage = append(damage, c.damagedHead)
	}
	slices.SortFunc(damage, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return c.generations, damage, nil
}

// deletedMeanwhile is called by a reader that has found damage. It returns an error if the cause is that a concurrent run has
// deleted the whole generation.
func deletedMeanwhile(ctx context.Context, from Destination, m *Manifest) error {
	c, err := readCatalog(ctx, from)
	if err != nil || slices.ContainsFunc(c.generations, func(o *Manifest) bool { return o.Generation == m.Generation }) {
		return nil // the damage that the caller has found is the better explanation
	}
	return fmt.Errorf("cmq backup create has deleted generation %d while it was read by this command, because --keep limits the number of generations: run this command again", m.Generation)
}

// explainDamage replaces a reader's DamageError if the generation was deleted meanwhile.
func explainDamage(ctx context.Context, from Destination, m *Manifest, err error) error {
	if !errors.As(err, new(*DamageError)) {
		return err
	}
	return cmp.Or(deletedMeanwhile(ctx, from, m), err)
}

// add makes m, all of whose objects are stored, the newest generation. The caller holds the lock.
func (c *catalog) add(ctx context.Context, m *Manifest) error {
	for _, old := range c.generations {
		if c.stored[old.Generation] {
			continue
		}
		if err := old.write(ctx, c.place, generationName(old.Generation)); err != nil { // its only manifest is about to be replaced
			return err
		}
		delete(c.damaged, old.Generation)
	}
	m.Generation = c.highest() + 1
	head := unfinishedName // tells earlier releases whose backup this is, even if all generations are partial
	if m.partial() {
		delete(c.damaged, c.newest) // its file stays, because its number names the folder
	} else {
		head, c.newest = manifestName, m.Generation
	}
	if err := m.write(ctx, c.place, c.fileOf(m.Generation)); err != nil {
		return err
	}
	c.generations = append(c.generations, m)
	return m.write(ctx, c.place, head)
}

// keeps reports whether the generation at an index stays after a run. Beyond the newest keep generations, one stays if
// it may have the last copy of some data. For partial generations, see partial.go.
func (c *catalog) keeps(i, keep int) bool {
	m, newer := c.generations[i], c.generations[i+1:]
	if c.last().partial() {
		lastCopy := func(s Set) bool {
			return !slices.ContainsFunc(newer, func(n *Manifest) bool { return n.set(s.ID) != nil })
		}
		return !m.partial() || len(newer) < keep || slices.ContainsFunc(m.Sets, lastCopy)
	}
	newer = slices.DeleteFunc(slices.Clone(newer), (*Manifest).partial)
	complete := func(m *Manifest) bool { return m.Missing == 0 }
	return !m.partial() && (len(newer) < keep || (complete(m) && !slices.ContainsFunc(newer, complete)))
}

// prune deletes the generations that are not kept, and then the objects that no remaining generation needs.
// In this order an interruption never leaves a manifest without its objects. The caller holds the lock.
func (c *catalog) prune(ctx context.Context, keep int) error {
	var obsolete []string
	if !c.last().partial() {
		obsolete = append(obsolete, unfinishedName)
	}
	needed := map[string]bool{}
	for i, m := range c.generations {
		if c.keeps(i, keep) {
			needed[c.fileOf(m.Generation)] = true
			for _, o := range m.objects() {
				needed[o.Name] = true
			}
		} else {
			obsolete = append(obsolete, c.fileOf(m.Generation))
		}
	}
	for number := range c.damaged { // their objects are not known, and are deleted below
		obsolete = append(obsolete, c.fileOf(number))
	}
	names, err := c.place.List(ctx, "")
	if err != nil {
		return err
	}
	for _, name := range names {
		if objectPattern.MatchString(name) && !needed[name] {
			obsolete = append(obsolete, name)
		}
	}
	for _, name := range obsolete {
		if err := removeIfExists(ctx, c.place, name); err != nil {
			return err
		}
	}
	return nil
}
