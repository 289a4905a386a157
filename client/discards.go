package client

import "time"

// Discards counts the messages that a queue or subscription has discarded: they reached no consumer, endpoint or other queue.
// An extension of cmq.
type Discards struct {
	ByReason map[string]int64 // "expired", "undeliverable", "purged" …
	Lost     int64            // the discarded messages that no user has asked to discard
	LastLoss time.Time        // zero if Lost is 0
}

type wireDiscards struct {
	DiscardedMsgNum map[string]int64 `json:"discardedMsgNum"`
	LostMsgNum      int64            `json:"lostMsgNum"`
	LastLossTime    int64            `json:"lastLossTime"`
}

// discards returns nil if no message was discarded.
func (w *wireDiscards) discards() *Discards {
	if len(w.DiscardedMsgNum) == 0 {
		return nil
	}
	return &Discards{ByReason: w.DiscardedMsgNum, Lost: w.LostMsgNum, LastLoss: unixOrZero(w.LastLossTime)}
}
