package auth

// ClockCheck finds out whether the node's clock is wrong. The timestamps of clients are a part of its evidence.
type ClockCheck interface {
	// ObserveTimestamp records whether the timestamp of a correctly signed request was within Config.Window.
	ObserveTimestamp(accepted bool)
	// Wrong reports whether the node's clock is wrong, while another node can serve the clients.
	Wrong() bool
}

// observeTimestamp must be called only for a valid signature, so that a client without a key cannot affect readiness.
func (v *Verifier) observeTimestamp(accepted bool) {
	if v.config.ClockCheck != nil {
		v.config.ClockCheck.ObserveTimestamp(accepted)
	}
}

// clockIsWrong reports whether a request that is refused for its timestamp should be retried at another node.
func (v *Verifier) clockIsWrong() bool {
	return v.config.ClockCheck != nil && v.config.ClockCheck.Wrong()
}
