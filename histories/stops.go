package histories

import "strings"

// FailsReads reports whether the strike lets reads of a disk fail. Unlike a failed sync, that
// explains no lost byte.
func (s *Strike) FailsReads() bool { return s.Name == "unreadable" }

// CutsClients reports whether the strike may keep clients from nodes, also from those that are not
// its victims.
func (s *Strike) CutsClients() bool { return strings.Contains(s.Shape, "with-clients") }

// Stops reports whether the strike takes its nodes away as a whole. A node that is only slow, or
// cut off from some others, may go on answering. It is false for faults that assay does not know.
func (s *Strike) Stops() bool { return s.Name == "kill" || s.Name == "pause" || s.Name == "power" }
