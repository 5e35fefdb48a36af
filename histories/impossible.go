package histories

// Notes about states that a correct system never reaches. Op.Node is the node, and Op.Err says what
// happened. Their time is when the harness learned of it.
const (
	// NotePanic records that a node panicked. Op.Err has the panic message.
	NotePanic = "panic"
	// NoteContradiction states that a node described itself in a way that cannot be true.
	NoteContradiction = "contradiction"
)

// Impossible says why no replica can have these positions; nil if one can.
func (h *Held) Impossible() error {
	if h.Node == "" || h.Part < 0 { // these come from who asked, not from the replica
		return nil
	}
	return h.check()
}
