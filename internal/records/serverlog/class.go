// This file decides what a line reports. Most lines of a log differ from an earlier one only in their
// digits, so they share its class, and the patterns run once for all of them.

package serverlog

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	maxClasses    = 20_000 // how many classes a classifier remembers
	maxSharedLine = 2000   // bytes; a longer line gets a class of its own
	bytesPerClass = 150    // an estimate, without the template
)

// positionPattern matches a word for a place in a log, with the number that follows it.
var positionPattern = regexp.MustCompile(`(?i)(?:offset|index|position|\bend)\w*\W{1,4}(?:(?:is|to|at|of)\W+)?(\d+)`)

// class is what can be known of a line without reading its digits. It is never modified.
type class struct {
	template string
	removal  Removal
	names    []name // their positions in the line without its colors

	hasWarningLevel, isCrashMessage bool
	isError                         bool // as an entry of one line
	hasPartitionFields              bool // it is a JSON record with a topic and a partition
	mayHavePosition                 bool // positionPattern cannot match otherwise
	reportsRecovery                 bool
	warnsOfDeletion                 bool
}

func classify(line string) *class {
	lower := strings.ToLower(line)
	r, _ := parseRecord(line)
	c := &class{
		template: Template(line), names: findNames(WithoutColors(line)),
		hasWarningLevel: hasWarningLevel(line), isCrashMessage: isCrashMessage(line),
		hasPartitionFields: r.get("topic") != "" && r.get("partition") != "",
		mayHavePosition:    containsAny(lower, "offset", "index", "position", "end"),
		reportsRecovery:    strings.Contains(lower, "recover") && positionPattern.MatchString(line),
	}
	c.isError = (c.hasWarningLevel || c.isCrashMessage) && hasErrorLevel(Entry{Line: Line{Text: line}})
	c.warnsOfDeletion = c.hasWarningLevel && mentionsDeletion(lower)
	c.removal = removalIn(lower, c.warnsOfDeletion)
	return c
}

func containsAny(s string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(s, part) })
}

// classifier classifies the lines of one log.
type classifier struct {
	classes map[string]*class // by the line with zeros for its digits
	masked  []byte
	bytes   int // the memory for all classes that it returned
}

func newClassifier() *classifier { return &classifier{classes: make(map[string]*class)} }

func (c *classifier) classOf(line string) *class {
	c.masked = append(c.masked[:0], line...)
	for i, b := range c.masked {
		if isDigit(b) {
			c.masked[i] = '0'
		}
	}
	found := c.classes[string(c.masked)]
	if found == nil {
		found = classify(line)
		c.bytes += bytesPerClass + len(found.template)
		if len(c.classes) < maxClasses && len(line) <= maxSharedLine {
			c.classes[string(c.masked)] = found
		}
	}
	return found
}

// classified returns the class of the line. Only a line of a File has it already.
func (l Line) classified() *class {
	if l.class != nil {
		return l.class
	}
	return classify(l.Text)
}

// Template returns the constant words of the line, like the function Template.
func (l Line) Template() string { return l.classified().template }

// ReportsRecovery reports whether the line mentions a recovery, and a place in a log.
func (l Line) ReportsRecovery() bool { return l.classified().reportsRecovery }

// NamesOffset reports whether the line has an offset as a place in a log.
func (l Line) NamesOffset(offset int64) bool {
	if !l.classified().mayHavePosition {
		return false
	}
	number := strconv.FormatInt(offset, 10)
	isOffset := func(match []string) bool { return match[1] == number }
	return strings.Contains(l.Text, number) && slices.ContainsFunc(positionPattern.FindAllStringSubmatch(l.Text, -1), isOffset)
}
