package cmqhttp

import (
	"strconv"

	"github.com/opencmq/cmq/internal/api"
)

// openSession begins a producer session, or takes over the existing session with this id. This action and the session parameters of
// a send are extensions.
func (c *call) openSession() error {
	queue, err := c.queue("queueName")
	if err != nil {
		return err
	}
	id, err := c.positive("sessionId")
	if err != nil {
		return err
	}
	reply, err := c.startAndWait(queue, &api.OpenSession{ID: id})
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.key("sessionEpoch")
	c.out = strconv.AppendUint(c.out, reply.SessionEpoch, 10)
	return nil
}

// session reads the session of a send. It returns the zero Session if the send has none.
func (c *call) session() (s api.Session, err error) {
	if text, err := c.find("sessionId"); err != nil || text == nil {
		return s, err
	}
	s.ID, err = c.positive("sessionId")
	if err != nil {
		return s, err
	}
	s.Time, _, err = c.unsigned("sessionTime")
	if err != nil {
		return s, err
	}
	if s.Timed() {
		s.Epoch, _, err = c.unsigned("sessionEpoch")
	} else {
		s.Epoch, err = c.positive("sessionEpoch")
	}
	if err != nil {
		return s, err
	}
	s.Number, err = c.positive("sessionNumber")
	if err != nil {
		return s, err
	}
	s.Acked, _, err = c.unsigned("sessionAcked")
	return s, err
}

// timedSession reads the session of a publish. A topic has no opened sessions, and ignores their parameters.
func (c *call) timedSession() (api.Session, error) {
	if at, _, err := c.unsigned("sessionTime"); err != nil || at == 0 {
		return api.Session{}, err
	}
	return c.session()
}

// positive reads a required non-zero uint64.
func (c *call) positive(name string) (uint64, error) {
	value, given, err := c.unsigned(name)
	switch {
	case err != nil:
		return 0, err
	case !given:
		return 0, api.ErrParameterMissing(name)
	case value == 0:
		return 0, api.ErrParameterRange(name)
	}
	return value, nil
}

// unsigned reads an optional uint64. The error is 10360 if the value is not decimal, and 10350 if it is too large.
func (c *call) unsigned(name string) (value uint64, given bool, err error) {
	text, err := c.find(name)
	if err != nil || text == nil {
		return 0, false, err
	}
	for _, digit := range text {
		if digit < '0' || digit > '9' {
			return 0, true, api.ErrParameterType(name)
		}
	}
	if len(text) == 0 {
		return 0, true, api.ErrParameterType(name)
	}
	if value, err = strconv.ParseUint(string(text), 10, 64); err != nil {
		return 0, true, api.ErrParameterRange(name)
	}
	return value, true, nil
}
