package mirroring

// maxShareSkew is how many milliseconds a share that needs no more waiting stays held for the other shares of its reply. It is enough
// for the round trip to a mirror that keeps up.
const maxShareSkew = maxNearLag

// sharedReply is one reply for several independent operations, its shares. Each share is held like a reply of its own.
type sharedReply struct {
	sd     *Sender
	shares [][]RequiredChange
	done   func(confirmed []bool) // nil once it has been called

	held     int  // shares that are neither released nor failed
	started  bool // all shares have been passed to Confirm
	alarmSet bool
}

// ConfirmShares is Confirm for a request with a share for each of several queues. A share that waits for its mirror does not hold the
// others for longer than maxShareSkew. done is called once, and is told which shares may be acknowledged.
func (sd *Sender) ConfirmShares(shares [][]RequiredChange, done func(confirmed []bool)) {
	r := &sharedReply{sd: sd, shares: shares, held: len(shares), done: done}
	for _, required := range shares {
		sd.Confirm(r, required)
	}
	r.started = true
	r.advance()
}

// Release implements Reply for one share.
func (r *sharedReply) Release() { r.endShare() }

// Fail implements Reply for one share.
func (r *sharedReply) Fail() { r.endShare() }

func (r *sharedReply) endShare() {
	r.held--
	r.advance()
}

// advance sends the reply if no share is held, and otherwise limits the wait of the shares that have ended. If the leadership ends
// before the alarm, all held shares fail.
func (r *sharedReply) advance() {
	switch {
	case !r.started:
	case r.held == 0:
		r.finish()
	case r.held < len(r.shares) && !r.alarmSet && r.sd.leadership != nil:
		r.alarmSet = true
		r.sd.cfg.SetAlarm(r.sd.cfg.Now()+maxShareSkew, func(int64) { r.finish() })
	}
}

// finish judges all shares again, because the fence must be checked when the reply leaves.
func (r *sharedReply) finish() {
	done := r.done
	if done == nil {
		return
	}
	r.done = nil
	confirmed := make([]bool, len(r.shares))
	for i, required := range r.shares {
		confirmed[i] = true
		for k := range required {
			met, _ := r.sd.judge(&required[k])
			confirmed[i] = confirmed[i] && met
		}
	}
	done(confirmed)
}
