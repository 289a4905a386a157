package archive

// Messages returns the number of added messages.
func (w *Writer) Messages() int { return len(w.items) }
