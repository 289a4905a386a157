package cmqhttp

import (
	"crypto/x509"
	"encoding/pem"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// pushSettings reads the subscription attributes that are extensions (docs/reference/api/subscriptions.md). Unlike with the
// published attributes, an empty value is meaningful: it clears the setting.
func (c *call) pushSettings(s *api.SubscriptionSettings) (err error) {
	l := &c.server.config.Limits
	s.Secret, err = c.secret(l.PushSecret)
	if err != nil {
		return err
	}
	s.Rate, err = c.integer("rateLimit", l.PushRate)
	if err != nil {
		return err
	}
	s.Concurrency, err = c.integer("concurrency", l.PushConcurrency)
	if err != nil {
		return err
	}
	s.Ordered, err = c.boolean("ordered")
	if err != nil {
		return err
	}
	s.FIFO, err = c.boolean("fifo")
	if err != nil {
		return err
	}
	s.MaxInFlightPerGroup, err = c.integer("maxInFlightPerGroup", l.MaxInFlightPerGroup)
	if err != nil {
		return err
	}
	s.Paused, err = c.boolean("paused")
	if err != nil {
		return err
	}
	s.DeadLetter, err = c.nameOrNone(api.ValidQueueName, "deadLetterQueueName", api.ErrQueueName)
	if err != nil {
		return err
	}
	s.CA, err = c.certificates("ca", l.CALength)
	if err != nil {
		return err
	}
	s.Agent, err = c.nameOrNone(api.ValidName, "agent", api.ErrParameterRange("agent"))
	return err
}

// secret reads the key that signs deliveries; empty means that they are not signed.
func (c *call) secret(length api.Range) (*string, error) {
	value, err := c.find("pushSecret")
	if err != nil || value == nil {
		return nil, err
	}
	if len(value) > 0 && !length.Contains(int64(len(value))) {
		return nil, api.ErrParameterRange("pushSecret")
	}
	secret := string(value)
	return &secret, nil
}

// nameOrNone reads an optional resource name. An empty value clears the setting.
func (c *call) nameOrNone(valid func([]byte) bool, parameter string, malformed *api.Error) (*string, error) {
	value, err := c.find(parameter)
	if err != nil || value == nil {
		return nil, err
	}
	if len(value) > 0 && !valid(value) {
		return nil, malformed
	}
	name := string(value)
	return &name, nil
}

// certificates reads PEM text that contains one or more certificates and nothing else. An empty value clears the setting.
func (c *call) certificates(name string, maxLength int) (*string, error) {
	value, err := c.find(name)
	if err != nil || value == nil {
		return nil, err
	}
	if len(value) > maxLength || len(value) > 0 && !areCertificates(value) {
		return nil, api.ErrParameterRange(name)
	}
	text := string(value)
	return &text, nil
}

func areCertificates(text []byte) bool {
	for {
		block, rest := pem.Decode(text)
		if block == nil || block.Type != "CERTIFICATE" {
			return false
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return false
		}
		text = rest
		if strings.TrimSpace(string(rest)) == "" {
			return true
		}
	}
}

// pushAttributes writes the push attributes that are set. It never writes the secret, only whether there is one.
func (c *call) pushAttributes(p *api.PushAttributes) {
	c.flagIfSet("pushSigned", p.Secret != "")
	if p.Rate > 0 {
		c.number("rateLimit", int64(p.Rate))
	}
	if p.Concurrency > 0 {
		c.number("concurrency", int64(p.Concurrency))
	}
	c.flagIfSet("ordered", p.Ordered)
	c.flagIfSet("fifo", p.FIFO)
	if p.MaxInFlightPerGroup > 0 {
		c.number("maxInFlightPerGroup", int64(p.MaxInFlightPerGroup))
	}
	c.flagIfSet("paused", p.Paused)
	if p.DeadLetter != 0 {
		c.text("deadLetterQueueName", p.DeadLetterName)
	}
	if p.CA != "" {
		c.text("ca", p.CA)
	}
	if p.Agent != "" {
		c.text("agent", p.Agent)
		if p.Agents >= 0 {
			c.number("agents", int64(p.Agents))
		}
	}
}
