package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"regexp"
	"slices"
	"time"
)

// A lease is the lock of a destination that has no locks, such as a bucket. It needs neither conditional writes, which not every S3 service has, nor
// synchronized clocks. It needs only that a list shows every object whose write has completed.
//
//  1. A writer stores an object with a random name in locks/, and then lists that folder. It holds the lease if its object is the only one. Of two
//     writers, the one that lists later sees the other's object, so at most one succeeds. A writer that fails deletes its object and tries again.
//  2. The holder changes its object every leaseRenewal. A writer that sees an object change gives up with ErrLocked.
//  3. A writer that sees an object unchanged for leaseExpiry, by its own clock, deletes it: its holder was killed.
//  4. The holder stops all work leaseValidity after it began its last successful renewal, and so before rule 3 can apply to it.
const (
	leaseRenewal  = 5 * time.Second
	leaseValidity = 20 * time.Second
	leaseExpiry   = 30 * time.Second // the difference to leaseValidity is for requests that are in flight when the holder stops
	leasePoll     = time.Second

	leaseFolder = "locks/"
)

var leasePattern = regexp.MustCompile(`^locks/[0-9a-f]{16}$`)

var errLeaseLost = fmt.Errorf("this run has lost its lock on the backup location: it could not renew the lock for %v, or the lock was deleted. Run the command again", leaseValidity)

// lease implements Lock with the lease protocol described at the top of this file.
type lease struct {
	place  Destination
	name   string
	ctx    context.Context
	cancel context.CancelCauseFunc

	renewing   chan struct{} // holds a value during a renewal, and guards the two fields below
	renewals   int
	validUntil time.Time

	expiry  *time.Timer   // ends ctx at validUntil
	stopped chan struct{} // closed when keepRenewing has returned
}

// takeLease waits until no other writer holds the lease of a destination, and takes it.
func takeLease(ctx context.Context, p Destination, progress func(string)) (*Lock, error) {
	for {
		if err := awaitNoLease(ctx, p, progress); err != nil {
			return nil, err
		}
		l := &lease{place: p, name: fmt.Sprintf("%s%016x", leaseFolder, rand.Uint64()), validUntil: time.Now().Add(leaseValidity)}
		acquired, err := l.announce(ctx)
		if acquired {
			l.start(ctx)
			return &Lock{ctx: l.ctx, confirm: func() error { return l.renew(leaseValidity) }, release: l.release}, nil
		}
		if removeErr := l.remove(ctx); err != nil || removeErr != nil {
			return nil, cmp.Or(err, removeErr)
		}
		if err := (systemRuntime{}).Sleep(ctx, rand.N(leasePoll)); err != nil { // so that two writers do not collide again
			return nil, err
		}
	}
}

func listLeases(ctx context.Context, p Destination) ([]string, error) {
	names, err := p.List(ctx, leaseFolder)
	return slices.DeleteFunc(names, func(name string) bool { return !leasePattern.MatchString(name) }), err
}

// leaseObservation is the content of another writer's lease, and when it was first read.
type leaseObservation struct {
	content []byte
	at      time.Time
}

// awaitNoLease returns when all other leases are released or have expired. It fails with ErrLocked if one is renewed.
func awaitNoLease(ctx context.Context, p Destination, progress func(string)) error {
	seen := map[string]leaseObservation{}
	for {
		names, err := listLeases(ctx, p)
		if err != nil || len(names) == 0 {
			return err
		}
		if len(seen) == 0 {
			progress(fmt.Sprintf("%s is locked by another backup run; waiting up to %v to see whether that run is still active", p, leaseExpiry))
		}
		for _, name := range names {
			if err := observeLease(ctx, p, name, seen); err != nil {
				return err
			}
		}
		if err := (systemRuntime{}).Sleep(ctx, leasePoll); err != nil {
			return err
		}
	}
}

// observeLease applies rules 2 and 3 of the lease protocol to the lease of another writer.
func observeLease(ctx context.Context, p Destination, name string, seen map[string]leaseObservation) error {
	asked := time.Now()
	content, err := p.Get(ctx, name)
	first, known := seen[name]
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case !known:
		seen[name] = leaseObservation{content, time.Now()}
	case !bytes.Equal(first.content, content):
		return ErrLocked
	case asked.Sub(first.at) >= leaseExpiry:
		return removeIfExists(ctx, p, name)
	}
	return nil
}

// announce applies rule 1 of the lease protocol, and reports whether this writer holds the lease.
func (l *lease) announce(ctx context.Context) (acquired bool, err error) {
	if err := l.write(ctx); err != nil {
		return false, err
	}
	names, err := listLeases(ctx, l.place)
	if err == nil && !slices.Contains(names, l.name) {
		err = fmt.Errorf("%s was written, but the storage service does not list it; backups need a service that lists new objects immediately", l.name)
	}
	return err == nil && len(names) == 1, err
}

func (l *lease) write(ctx context.Context) error {
	l.renewals++
	return l.place.Put(ctx, l.name, fmt.Appendf(nil, "cmq backup create, renewal %d at %s\n", l.renewals, time.Now().UTC().Format(time.RFC3339)))
}

func (l *lease) start(ctx context.Context) {
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	l.renewing, l.stopped = make(chan struct{}, 1), make(chan struct{})
	l.expiry = time.AfterFunc(time.Until(l.validUntil), func() { l.cancel(errLeaseLost) })
	go l.keepRenewing()
}

func (l *lease) keepRenewing() {
	defer close(l.stopped)
	for pause := leaseRenewal; (systemRuntime{}).Sleep(l.ctx, pause) == nil; {
		pause = leaseRenewal
		if l.renew(leaseValidity/2) != nil { // a request that hangs leaves time for another attempt
			pause = leasePoll
		}
	}
}

// renew extends the lease, unless it is lost. It reads the object first, because a write would bring back a lease that another writer has deleted
// while this machine was suspended.
func (l *lease) renew(timeout time.Duration) error {
	l.renewing <- struct{}{}
	defer func() { <-l.renewing }()
	ctx, cancel := context.WithTimeout(l.ctx, timeout)
	defer cancel()
	began := time.Now()
	_, err := l.place.Get(ctx, l.name)
	if errors.Is(err, fs.ErrNotExist) {
		l.cancel(errLeaseLost)
	}
	if err == nil {
		err = l.write(ctx)
	}
	if !time.Now().Before(l.validUntil) { // after a pause of the process, the timer may not have fired yet
		l.cancel(errLeaseLost)
	}
	if err != nil || l.ctx.Err() != nil {
		return cmp.Or(context.Cause(l.ctx), err)
	}
	l.validUntil = began.Add(leaseValidity)
	l.expiry.Reset(time.Until(l.validUntil))
	return nil
}

func (l *lease) release() error {
	l.cancel(nil)
	<-l.stopped
	l.expiry.Stop()
	return l.remove(l.ctx)
}

// remove deletes the lease's object, even if ctx has ended: after Ctrl-C the next run should not have to wait.
func (l *lease) remove(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseRenewal)
	defer cancel()
	return removeIfExists(ctx, l.place, l.name)
}
