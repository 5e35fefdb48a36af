package histories

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file upgrades ops that lack the fields of the current format: those of older histories, and
// those of extensions that do not set them. It is the only code that may interpret a fault's name
// or the text of an error. Its tables are closed: new faults and errors record fields.
//
// A client's op is upgraded when a history is read, or by Upgrade. A fault or a note is upgraded
// when an EventReader adds it, because its meaning may depend on several ops.
//
// Format 1 has no events at all. Formats 2 and 3 have no traits, outcomes or error codes.

// Phrases that stand for a field if that field is not set.
const (
	// NoChange, at the start of a fault's error, stands for OutcomeRejected.
	NoChange = "no change"
	// MayBeOut, in a fault's effect, stands for OutcomeIndeterminate.
	MayBeOut = "may be out of"
	// Contradiction, in Op.Err, stands for CodeContradiction.
	Contradiction = "the answer contradicts itself"
	// PastEnd, in Op.Err, stands for CodePastEnd.
	PastEnd = "past the end of the log"
)

// legacyFaults describes the built-in faults of formats 1 to 3. Only format 1 needs the fields harm
// (the impact) and instant (one-shot), so later faults set neither.
var legacyFaults = map[string]struct {
	traits  Traits
	harm    Harm
	instant bool
}{
	"kill":       {traits: Crashes},
	"pause":      {traits: Freezes},
	"power":      {traits: Crashes, harm: HarmUnsynced},
	"restart":    {traits: Restarts | StopsCleanly, instant: true},
	"corrupt":    {harm: HarmBits, instant: true},
	"fsync":      {harm: HarmWrites},
	"full":       {harm: HarmWrites},
	"unreadable": {traits: FailsReads},
	"slowdisk":   {traits: DelaysDisk},
	"wipe":       {traits: Crashes, harm: HarmDisk},
	"repair":     {traits: Crashes | Repairs},
	"loss":       {traits: DropsPackets},
	"partition":  {traits: CutsNetwork},
	"slow":       {traits: DelaysNetwork},
	"hold":       {traits: DelaysNetwork | SelectsMessages},
	"drop":       {traits: DropsPackets | SelectsMessages},
	"promote":    {traits: Promotes, harm: HarmLeadership, instant: true},
	"transfer":   {instant: true},
	"remove":     {traits: RemovesMember},
	"add":        {traits: Crashes | RemovesMember},
	"configure":  {traits: ChangesConfig},
	"elect":      {traits: ElectsPreferred},
}

// legacyVariants has the traits that a variant added to any fault.
var legacyVariants = map[string]Traits{
	"oneway":       CutsOneWay,
	"ring":         CutsOtherLinks,
	"with-clients": CutsClients,
	"rare":         SelectsRare,
	"hang":         HangsDisk,
	"backup":       RestoresBackup,
}

func legacyTraits(name, role, variant string) Traits {
	traits := legacyFaults[name].traits
	for variant := range strings.SplitSeq(variant, "/") {
		traits |= legacyVariants[variant]
	}
	if name == "corrupt" && variant == "state" {
		traits |= LosesMetadata
	}
	if role == "leader" || role == "@led" {
		traits |= TargetsLeader
	}
	return cmp.Or(traits, Unclassified)
}

// Upgrade returns a history that was built in memory as a reader would return it: with the error
// codes that its clients' messages stand for. It copies h if an op changes.
func Upgrade(h History) History {
	var u upgrader
	isCopy := false
	for i := range h {
		code := u.codeOf(&h[i])
		if code == h[i].Code {
			continue
		}
		if !isCopy {
			h, isCopy = slices.Clone(h), true
		}
		h[i].Code = code
	}
	return h
}

// upgrader derives the error codes of a history's ops. The zero value is ready to use.
type upgrader struct {
	afterFault bool // a fault has disturbed a node
}

// codeOf returns the value of Op.Code for the next op of the history.
//
// Before mismatches had a code, a user's client was free to report one after a failed request. So
// the message of one counts only until the first fault.
func (u *upgrader) codeOf(op *Op) Code {
	switch {
	case op.Process == NemesisProcess:
		if op.F == Inject && !u.afterFault {
			s := strikeOf(op, eventWithDefaults(op))
			u.afterFault = !s.Missed && s.DisturbsNodes()
		}
	case op.Err == "":
	case op.F == CAS && op.Type == Fail && !u.afterFault && isLegacyMismatch(op.Err):
		return CodeMismatch
	case op.Code == "":
		return InferCode(op.Err)
	}
	return op.Code
}

// InferCode returns the code that a phrase in an error message stands for, or "" if there is none.
func InferCode(err string) Code {
	for _, known := range [...]struct {
		phrase string
		code   Code
	}{
		{Contradiction, CodeContradiction},
		{PastEnd, CodePastEnd},
		{"LOG_TRUNCATED", CodeLogTruncated},
		{"KAFKA_STORAGE_ERROR", CodeStorageError},
		{"OUT_OF_ORDER_SEQUENCE_NUMBER", CodeOutOfOrderSequence},
		{"OFFSET_NOT_AVAILABLE", CodeOffsetNotAvailable},
	} {
		if strings.Contains(err, known.phrase) {
			return known.code
		}
	}
	return ""
}

// isLegacyMismatch recognizes the error that assay's clients recorded before CodeMismatch existed.
func isLegacyMismatch(err string) bool {
	return err == "not applied: the register has a different value" || err == "not applied: the register has another value"
}

// outcomeOrDefault returns the recorded outcome of s, or else the one that its texts describe.
func outcomeOrDefault(s *Strike) Outcome {
	switch {
	case s.Outcome != "":
		return s.Outcome
	case strings.Contains(s.Effect, MayBeOut):
		return OutcomeIndeterminate
	case s.Effect == "" && strings.HasPrefix(s.Err, NoChange):
		return OutcomeRejected
	case describesEffect(s.Effect, s.Nodes):
		return OutcomeEffective
	case s.Missed:
		return OutcomeSkipped
	}
	return OutcomeNoEffect
}

// describesEffect reports whether effect says more than "0 packets dropped" or "n1: nothing".
func describesEffect(effect string, nodes []string) bool {
	for nodeEffect := range strings.SplitSeq(effect, "; ") {
		if node, rest, ok := strings.Cut(nodeEffect, ": "); ok && slices.Contains(nodes, node) {
			nodeEffect = rest
		}
		for item := range strings.SplitSeq(nodeEffect, ", ") {
			switch word, _, _ := strings.Cut(strings.TrimSpace(item), " "); word {
			case "", "0", "no", "none", "nothing":
			default:
				return true
			}
		}
	}
	return false
}

// eventWithDefaults returns the event of a nemesis op, and infers the fields that its format lacks.
func eventWithDefaults(op *Op) (e Event) {
	promote := op.F == Note && op.Fault == NotePromote
	switch {
	case op.Event != nil:
		e = *op.Event
	case promote && op.Effect != "":
		e.Promote = parseFormat1Promote(op.Effect)
	case promote && strings.Contains(op.Err, "not safe"):
		e.Cause = CauseUnsafe
	}
	if op.F != Inject {
		return e
	}
	if e.Traits == 0 {
		name, role, variant := SplitFault(op.Fault)
		e.Traits = legacyTraits(name, role, variant)
		known := legacyFaults[name]
		if e.Harm == "" {
			e.Harm, e.Instant = known.harm, e.Instant || known.instant
		}
	}
	e.Harm = cmp.Or(e.Harm, HarmNone)
	return e
}

// parseFormat1Promote parses "epoch 3, leader n2, safe". If the text is not recognized, the
// promotion is assumed to have been forced.
func parseFormat1Promote(text string) *Promote {
	var p Promote
	_, _ = fmt.Sscanf(text, "epoch %d,", &p.Epoch)
	p.Safe = strings.HasSuffix(text, ", safe")
	p.Forced = !p.Safe && !strings.HasSuffix(text, ", unsafe")
	return &p
}

// addFormat1Heal ends the earliest unhealed injection with the heal's fault and nodes, or else the
// earliest with its fault. A heal without a fault ends all injections.
func (r *EventReader) addFormat1Heal(op *Op) {
	if op.Fault == "" {
		for len(r.unhealed) > 0 {
			r.markHealed(0, op)
		}
		return
	}
	nodes := nodesOf(op)
	if !r.healFirstMatch(op, func(s *Strike) bool { return s.Fault == op.Fault && slices.Equal(s.Nodes, nodes) }) {
		r.healFirstMatch(op, func(s *Strike) bool { return s.Fault == op.Fault })
	}
}

// Older runs describe a failed recovery in one sentence: "not well after 1m0s: group 0:
// n1 does not answer (its reason); group 1: nobody leads".
var (
	legacyGroupPattern = regexp.MustCompile(`(?:^|[;:] )group (\d{1,9}): `)
	legacyNodePattern  = regexp.MustCompile(`^(\S+) (does not answer|\(\S+\) has not caught up)(.*)`)
)

// parseLegacyRecoveryError converts an older run's description of a failed recovery into notes.
func parseLegacyRecoveryError(text string) (notes []Noted) {
	reasons := legacyGroupPattern.Split(text, -1)[1:]
	for i, m := range legacyGroupPattern.FindAllStringSubmatch(text, -1) {
		group, _ := strconv.Atoi(m[1]) // nine digits always fit
		n := Noted{Note: NoteUnwell, Part: int32(group), Err: reasons[i]}
		if node := legacyNodePattern.FindStringSubmatch(n.Err); node != nil {
			n.Note, n.Nodes, n.Err = NoteLags, node[1:2], node[3]
			if node[2] == "does not answer" {
				n.Note = NoteAway
			}
		}
		notes = append(notes, n)
	}
	return notes
}

// causesOf returns the recorded cause of a note, or else all causes that its error message names.
func causesOf(n *Noted) (causes []Cause) {
	if n.Cause != "" {
		return []Cause{n.Cause}
	}
	for _, cause := range [...]Cause{CauseCorrupt, CauseDisk, CauseLagging, CauseOperator, CauseOther} {
		if strings.Contains(n.Err, string(cause)) {
			causes = append(causes, cause)
		}
	}
	return causes
}
