package frontend

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
)

// editedCopy is a dead letter with the edits of a Resend.
type editedCopy struct {
	api.Message
	envelope *api.Envelope // the content of Body, if the dead letter is an envelope too
	// fits is set if the copy is no larger than the dead letter. The source has accepted that, so its present size limit
	// does not apply.
	fits bool
}

// countedSize returns the bytes that count against a queue's maximum message size. Of an envelope only the text counts,
// as in a delivery from a topic.
func (c *editedCopy) countedSize() int {
	if c.envelope != nil {
		return api.MessageSize(c.envelope.Message, c.Attributes)
	}
	return api.MessageSize(c.Body, c.Attributes)
}

// copyOf returns the copy of a dead letter. It fails if the copy has grown beyond the size that any queue can hold.
func (r *Resend) copyOf(original *api.Message) (editedCopy, error) {
	c := editedCopy{Message: *original}
	if err := r.edit(&c.Message); err != nil {
		return c, err
	}
	switch e := api.OpenEnvelope(c.Body); {
	case e == nil:
	case r.RemoveEnvelope:
		if err := removeEnvelope(&c.Message, e); err != nil {
			return c, err
		}
	case api.OpenEnvelope(original.Body) != nil:
		c.envelope = e
	}
	size, limit := api.MessageSize(c.Body, c.Attributes), int(api.DefaultLimits().MaxMsgSize.Max)
	c.fits = size <= api.MessageSize(original.Body, original.Attributes)
	if size > limit && !c.fits {
		return c, &api.SizeError{Size: size, Limit: limit}
	}
	return c, nil
}

// removeEnvelope gives a message whose body is the envelope e the form that raw delivery has. A body can look like an
// envelope without coming from a topic, so the attributes are checked.
func removeEnvelope(m *api.Message, e *api.Envelope) error {
	for _, a := range e.Typed {
		if refusal := a.Check(); refusal != nil {
			return refusal
		}
	}
	all := m.Attributes.Unpack()
	all.AddMissing(e.Typed)
	if len(all.Typed) > api.MaxAttributes {
		return errTooManyAttributes(len(all.Typed))
	}
	m.Body, m.Attributes = e.Message, all.Pack()
	return nil
}

func errTooManyAttributes(n int) error {
	return api.ErrAttributes("the copy would have %d attributes; a message can have %d", n, api.MaxAttributes)
}

// edit applies the edits to a dead letter. In an SNS envelope they apply to the published message, which is what lists show.
func (r *Resend) edit(m *api.Message) error {
	e := api.OpenEnvelope(m.Body)
	edited, err := r.editedAttributes(m.Attributes, cmp.Or(e, new(api.Envelope)))
	if err != nil {
		return err
	}
	if e != nil {
		return r.editEnvelope(m, e, edited)
	}
	if r.Body != nil {
		m.Body = r.Body
	}
	m.Attributes = edited.Pack()
	return nil
}

// editedAttributes applies the edits to the attributes of a message and of its envelope together. Headers does not remove those
// of the envelope, because clients do not get them as headers.
func (r *Resend) editedAttributes(stored api.PackedAttributes, e *api.Envelope) (api.MessageAttributes, error) {
	all := e.AddTo(stored)
	for _, name := range r.Remove {
		if !hasAttributeNamed(all.Typed, name) {
			return all, errNoAttribute
		}
	}
	if r.Headers != nil {
		all = e.AddTo(stored.WithHeaders(*r.Headers))
	}
	if r.Attributes != nil {
		all.Typed, all.SystemAttributes = slices.Clone(r.Attributes.Typed), r.Attributes.SystemAttributes
	}
	all.Typed = slices.DeleteFunc(all.Typed, func(a api.TypedAttribute) bool { return slices.Contains(r.Remove, a.Name) })
	if len(r.Set) > 0 {
		others := all.Typed
		all.Typed = slices.Clone(r.Set)
		all.AddMissing(others)
		if len(all.Typed) > api.MaxAttributes {
			return all, errTooManyAttributes(len(all.Typed))
		}
	}
	return all, nil
}

// editEnvelope edits a message whose body is the envelope e. Changed attributes go into the envelope, where consumers of SNS
// read them, and also onto the message, where consumers that ask for the message's attributes find them.
func (r *Resend) editEnvelope(m *api.Message, e *api.Envelope, edited api.MessageAttributes) (err error) {
	shown, text := e.AddTo(m.Attributes), e.Message
	if whole := r.wholeEnvelope(e); whole != nil {
		m.Body, e, text = r.Body, whole, whole.Message
	} else if r.Body != nil {
		text = r.Body
	}
	stored := m.Attributes.Unpack()
	outer := withChanges(stored.Subject, stored.Typed, shown, edited)
	inner := withChanges(e.Subject, e.Typed, shown, edited)
	m.Attributes = outer.Pack()
	if !bytes.Equal(text, e.Message) || inner.Subject != e.Subject || !slices.EqualFunc(inner.Typed, e.Typed, sameAttribute) {
		m.Body, err = notification.Rewrap(m.Body, text, &inner)
	}
	return err
}

// wholeEnvelope returns the new body if it replaces the envelope e, and nil if it replaces the message in it. Programs read and
// edit whole envelopes. If the published message is an envelope too, the id tells which of the two was edited.
func (r *Resend) wholeEnvelope(e *api.Envelope) *api.Envelope {
	whole := api.OpenEnvelope(r.Body)
	if whole != nil && whole.MessageID != e.MessageID && api.OpenEnvelope(e.Message) != nil {
		return nil
	}
	return whole
}

// withChanges applies the differences between before and after to a subject and to typed attributes. The other fields of the
// result are those of after.
func withChanges(subject string, typed []api.TypedAttribute, before, after api.MessageAttributes) api.MessageAttributes {
	result := after
	if after.Subject == before.Subject {
		result.Subject = subject
	}
	isUnchanged := func(a api.TypedAttribute) bool {
		i, found := findAttribute(before.Typed, a.Name)
		return found && sameAttribute(a, before.Typed[i])
	}
	isRemoved := func(a api.TypedAttribute) bool {
		return hasAttributeNamed(before.Typed, a.Name) && !hasAttributeNamed(after.Typed, a.Name)
	}
	result.Typed = slices.DeleteFunc(slices.Clone(after.Typed), isUnchanged)
	result.AddMissing(slices.DeleteFunc(slices.Clone(typed), isRemoved))
	return result
}

// findAttribute searches a list that is sorted by name. A body in the form of an envelope can have very many attributes.
func findAttribute(list []api.TypedAttribute, name string) (int, bool) {
	return slices.BinarySearchFunc(list, name, func(a api.TypedAttribute, name string) int { return cmp.Compare(a.Name, name) })
}

func hasAttributeNamed(list []api.TypedAttribute, name string) bool {
	_, found := findAttribute(list, name)
	return found
}

func sameAttribute(a, b api.TypedAttribute) bool {
	return a.Name == b.Name && a.Type == b.Type && bytes.Equal(a.Value, b.Value)
}
