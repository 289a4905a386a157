package filterpolicy

// ReadsBody reports whether Match needs the body of the message.
func (p *Policy) ReadsBody() bool { return p.onBody && p.alternatives > 0 }
