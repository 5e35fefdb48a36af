package disktrace

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Op is the operation of a Step.
type Op string

// The operations. A sync of a directory is named after the latest change to its entries, because a
// protocol syncs the same directory for several purposes.
const (
	OpCreate     Op = "create"
	OpWrite      Op = "write"
	OpTear       Op = "tear"        // a write of which only the first sectors become durable
	OpTearStart  Op = "tear-start"  // all but the first sectors
	OpTearMiddle Op = "tear-middle" // all but the middle sectors
	OpTruncate   Op = "truncate"
	OpSync       Op = "sync"
	OpRename     Op = "rename" // the step has the old name
	OpDelete     Op = "delete"
	OpSyncCreate Op = "sync-create"
	OpSyncRename Op = "sync-rename"
	OpSyncDelete Op = "sync-delete"
)

var allOps = []Op{
	OpCreate, OpWrite, OpTear, OpTearStart, OpTearMiddle, OpTruncate, OpSync, OpRename, OpDelete,
	OpSyncCreate, OpSyncRename, OpSyncDelete,
}

// IsOp reports whether a name is that of an operation.
func IsOp(name string) bool { return slices.Contains(allOps, Op(name)) }

// IsSync reports whether the operation makes data or names durable.
func (op Op) IsSync() bool { return strings.HasPrefix(string(op), string(OpSync)) }

// IsTear reports whether the operation is a torn write.
func (op Op) IsTear() bool { return strings.HasPrefix(string(op), string(OpTear)) }

// RemovesName reports whether the operation renames or deletes a file.
func (op Op) RemovesName() bool { return op == OpRename || op == OpDelete }

// ChangesFiles reports whether the operation creates, truncates, renames or deletes a file.
func (op Op) ChangesFiles() bool { return op.RemovesName() || op == OpCreate || op == OpTruncate }

// Step is one step of a server's disk protocol: an operation on a file, written as "rename=snapshot.tmp".
type Step struct {
	Op   Op
	Path string // relative to the disk's root
}

// ParseStep reads a step, and returns its kind. A glob is kept as it is.
func ParseStep(text string) (Step, error) {
	op, file, _ := strings.Cut(text, "=")
	switch {
	case !IsOp(op):
		return Step{}, fmt.Errorf("unknown disk operation %q (want one of %v)", op, allOps)
	case file == "":
		return Step{}, fmt.Errorf("the disk step %q names no file (want %s=FILE)", text, op)
	case path.IsAbs(file):
		return Step{}, fmt.Errorf("the file of the disk step %q must be relative to the data directory", text)
	}
	file = path.Clean(file)
	switch _, err := path.Match(file, ""); {
	case err == nil && isGlob(file):
		return Step{Op(op), separators.Replace(file)}, nil
	case strings.ContainsAny(file, "*?"): // a single bracket is part of a name
		return Step{}, fmt.Errorf("the file of the disk step %q is not a valid glob: %w", text, err)
	}
	return Step{Op(op), file}.Kind(), nil
}

func isGlob(file string) bool { return strings.ContainsAny(file, "*?[") }

func (s Step) String() string { return string(s.Op) + "=" + s.Path }

var (
	wordPattern      = regexp.MustCompile(`[[:alnum:]]+`)
	uuidPattern      = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}`)
	numberPattern    = regexp.MustCompile(`[0-9]+`)
	camelCasePattern = regexp.MustCompile(`^[A-Z]?[a-z]+([A-Z][a-z]{2,})*$`)
	// separators replaces the characters that separate the parts of a fault or of a list of faults.
	separators = strings.NewReplacer("@", "_", ",", "_", "=", "_", ":", "_", " ", "_")
)

// Kind returns the step with an N for each number or generated ID in its path, as in "create=log-N".
// Other generated names have no kind by themselves: see experiment/internal/steplearn.
func (s Step) Kind() Step { return Step{s.Op, KindOfName(s.Path)} }

// KindOfName returns the Path that Step.Kind gives to a name or a path.
func KindOfName(name string) string {
	name = uuidPattern.ReplaceAllString(separators.Replace(name), "N-N-N-N-N") // a part may have no digit
	return wordPattern.ReplaceAllStringFunc(name, withoutNumbers)
}

func withoutNumbers(word string) string {
	const minRandomLength = 6 // as in mkstemp(3)
	hasDigit := strings.ContainsAny(word, "0123456789")
	isHex := hasDigit && strings.Trim(word, "0123456789abcdefABCDEF") == ""
	letters := strings.ReplaceAll(word, "N", "") // so that a kind is its own kind
	isMixedCase := letters != strings.ToLower(letters) && letters != strings.ToUpper(letters)
	isRandom := len(word) >= minRandomLength && isMixedCase && !camelCasePattern.MatchString(word)
	if isHex || isRandom {
		return "N"
	}
	return numberPattern.ReplaceAllString(word, "N")
}

// AnyFile is the Path of a kind that includes its operation on every file.
const AnyFile = "*"

// Includes reports whether a step is of the kind s, which may omit leading directories.
func (s Step) Includes(step Step) bool {
	if s.Op != step.Op {
		return false
	}
	patterns, names := strings.Split(s.Path, "/"), strings.Split(step.Path, "/")
	omitted := len(names) - len(patterns)
	return omitted >= 0 && slices.EqualFunc(patterns, names[omitted:], MatchesName)
}

// MatchesName reports whether a pattern is the kind of a name, or a glob that matches it. A glob may have an N
// in place of a number.
func MatchesName(pattern, name string) bool {
	kind, plain := KindOfName(name), separators.Replace(name)
	matches := func(form string) bool {
		ok, _ := path.Match(pattern, form) // ParseStep reports the error
		return ok
	}
	if !isGlob(pattern) || pattern == kind {
		return pattern == kind
	}
	return matches(plain) || matches(kind) || matches(numberPattern.ReplaceAllString(plain, "N"))
}

var gerunds = map[Op]string{
	OpCreate: "creating", OpWrite: "writing", OpTear: "a torn write to", OpTruncate: "truncating", OpSync: "syncing",
	OpTearStart: "a torn write, without its start, to", OpTearMiddle: "a torn write, without its middle, to",
	OpRename: "renaming", OpDelete: "deleting",
	OpSyncCreate: "syncing the creation of", OpSyncRename: "syncing the rename of", OpSyncDelete: "syncing the deletion of",
}

// DescribeStep turns the text of a step into a phrase that can follow "after", such as "truncating meta".
func DescribeStep(text string) string {
	op, file, _ := strings.Cut(text, "=")
	return cmp.Or(gerunds[Op(op)], op) + " " + file
}

// Occurrence is a time at which a disk executed a kind of step. The trace omits those that follow closely on
// another of the same kind.
type Occurrence struct {
	Kind Step
	Path string // the file's real path; in the traces of older versions, that of Kind
	At   int64
}
