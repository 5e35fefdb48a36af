package serverlog

import (
	"cmp"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	maxUnusual = 6  // how many lines Unusual returns
	maxRare    = 10 // how often a node may log a rare line
)

// Unusual ranks log lines by their relevance to a failure. A line's score is the sum of the weights
// that apply to it.
const (
	weightPartition   = 3  // it names the affected partition
	weightPeer        = 3  // it is rare, and another node logged it about an affected one
	weightWarning     = 2  // its level is warning or higher
	weightNode        = 2  // an affected node logged it
	weightRoutine     = -3 // several nodes log it, even outside the searched period
	weightSideEffect  = -2 // it is a connection error or a thread dump, and does not name the partition
	weightDamage      = 1  // it mentions deleted or inconsistent data
	weightAfterIntact = 2  // logged at or after Query.Intact; added only if the line has minScore
	minScore          = 2
	scoreSpread       = 3 // lines that trail the best score by more are omitted
)

var damagePattern = regexp.MustCompile(`(?i)delet|truncat|corrupt|mismatch|inconsisten|missing|discard`)

// sideEffectPattern matches connection errors and thread dumps, which most faults cause.
var sideEffectPattern = regexp.MustCompile(
	`(?i)connect(ion)?\b.*\b(fail|refused|reset|closed|lost|timed out|could not)|(fail|unable|not)\w* (to )?connect|` +
		`Connect\w*Exception|broken pipe|no route to host|jstack|thread dump`)

// IsSideEffect reports whether an entry is a connection error or a thread dump. It looks at the first
// line, and at the exception below it.
func (e Entry) IsSideEffect() bool {
	return sideEffectPattern.MatchString(e.Text) || len(e.Continuation) > 0 && sideEffectPattern.MatchString(e.Continuation[0])
}

// Logs has the log of each node. A log can be iterated more than once.
type Logs map[string]iter.Seq[Line]

// Query describes a failure, such as data loss, for which to find relevant log lines. All times are
// measured from the start of the run.
type Query struct {
	Healthy  time.Duration // lines logged before this time are considered normal
	From, To time.Duration // the period to search
	Intact   time.Duration // the last time at which the data was known to be intact
	Nodes    []string      // the affected nodes
	// Partitions has the names that logs may use for partitions. The value is true for the names of
	// the affected one.
	Partitions map[string]bool
}

// Excerpt is the first entry with a given template that a node logged between Query.From and
// Query.To. A template is a line without its variable words, such as times and offsets, so it
// identifies the logging statement.
type Excerpt struct {
	Line
	Node  string
	Count int // lines with this template, from this one to the end of the log

	entry          Entry
	template       string
	namesPartition bool // it names the affected partition
	namesPeer      bool // it names an affected node other than its own
	score          int
}

// Quote returns the whole entry, shortened for a report.
func (e Excerpt) Quote() string { return e.entry.Quote() }

// IsSpecific reports whether the entry is rare, and names the affected partition or node.
func (e Excerpt) IsSpecific() bool {
	return e.Count <= maxRare && (e.namesPartition || e.namesPeer && !e.entry.IsSideEffect())
}

// templateUsage records when and on which nodes a template was logged.
type templateUsage struct {
	healthy, outsidePeriod bool
	nodes                  []string
}

// Unusual returns the most relevant lines whose template no node logged before q.Healthy, in order
// of time. It omits lines that name only unaffected partitions.
func (logs Logs) Unusual(q Query) []Excerpt {
	usages := make(map[string]*templateUsage)
	var all []Excerpt
	for _, node := range slices.Sorted(maps.Keys(logs)) {
		all = append(all, q.collect(node, logs[node], usages)...)
	}
	for i := range all {
		all[i].score = q.score(&all[i], usages[all[i].template])
	}
	byTime := func(a, b Excerpt) int { return cmp.Compare(a.At, b.At) }
	slices.SortStableFunc(all, func(a, b Excerpt) int { return cmp.Or(b.score-a.score, byTime(a, b)) })
	var aboutPartition, others, best []Excerpt
	for _, e := range all {
		switch {
		case e.score < minScore:
		case e.namesPartition && e.classified().hasWarningLevel: // no number of other errors may displace it
			aboutPartition = append(aboutPartition, e)
		case e.score >= all[0].score-scoreSpread:
			others = append(others, e)
		}
	}
	for _, e := range slices.Concat(aboutPartition, others) {
		isRepeat := slices.ContainsFunc(best, func(o Excerpt) bool { return o.template == e.template })
		if len(best) < maxUnusual && !isRepeat {
			best = append(best, e)
		}
	}
	slices.SortStableFunc(best, byTime)
	return best
}

// collect returns the candidates in one log, and adds all its lines to usages.
func (q *Query) collect(node string, log iter.Seq[Line], usages map[string]*templateUsage) (found []Excerpt) {
	index := make(map[*templateUsage]int) // position in found
	for line := range Entries(log) {
		if !line.Timed && !beginsEntry(line.Text, true) { // such as the rest of a long thread dump
			continue
		}
		template := line.Template()
		u := usages[template]
		if u == nil {
			u = new(templateUsage)
			usages[template] = u
		}
		u.healthy = u.healthy || line.Timed && line.At < q.Healthy
		u.outsidePeriod = u.outsidePeriod || line.At < q.From || line.At > q.To
		if !slices.Contains(u.nodes, node) {
			u.nodes = append(u.nodes, node)
		}
		if u.healthy || line.At < q.From {
			continue
		}
		affected, other := q.partitionsIn(line.Line)
		switch i, seen := index[u]; {
		case other && !affected:
		case seen:
			found[i].Count++
		case line.At <= q.To:
			index[u] = len(found)
			isPeer := func(word string) bool { return word != node && slices.Contains(q.Nodes, word) }
			found = append(found, Excerpt{
				Line: line.Line, entry: line, Node: node, Count: 1, template: template,
				namesPartition: affected, namesPeer: slices.ContainsFunc(slices.Collect(words(line.Text)), isPeer),
			})
		}
	}
	return found
}

func (q *Query) partitionsIn(line Line) (affected, other bool) {
	for word := range line.names {
		if isAffected, known := q.Partitions[word]; known {
			affected, other = affected || isAffected, other || !isAffected
		}
	}
	return affected, other
}

func (q *Query) score(e *Excerpt, u *templateUsage) (score int) {
	if u.healthy {
		return 0
	}
	warns := e.classified().hasWarningLevel
	if warns {
		score += weightWarning
	}
	if e.namesPartition {
		score += weightPartition
	}
	isAboutPeer := !e.namesPartition && e.IsSpecific()
	if isAboutPeer {
		score += weightPeer
	}
	if slices.Contains(q.Nodes, e.Node) {
		score += weightNode
	}
	// A warning about the partition or a rare line about the node is never routine:
	// a bug may hit one replica after another.
	mayBeRoutine := !isAboutPeer && (!warns || !e.namesPartition)
	if mayBeRoutine && len(u.nodes) > 1 && u.outsidePeriod {
		score += weightRoutine
	}
	if !e.namesPartition && e.entry.IsSideEffect() {
		score += weightSideEffect
	}
	if damagePattern.MatchString(e.template) {
		score += weightDamage
	}
	if score >= minScore && e.At >= q.Intact {
		score += weightAfterIntact
	}
	return score
}

// Find returns the first line of a node's log that contains text or is a prefix of it, and the
// first Timed line at or after that one. Each is the zero Line if there is none. If the found line has
// no timestamp, it gets the time of the line before it, so the two bound the time of the event.
func (logs Logs) Find(node, text string) (found, timed Line) {
	text, _, _ = strings.Cut(text, "\n")
	if logs[node] == nil || text == "" {
		return found, timed
	}
	var previous time.Duration
	for line := range logs[node] {
		if line.Text == "" {
			continue
		}
		if found.Text == "" && (strings.Contains(line.Text, text) || strings.HasPrefix(text, line.Text)) {
			found = line
			if line.byArrival {
				found.At = previous
			}
		}
		previous = line.At
		if found.Text != "" && line.Timed {
			return found, line
		}
	}
	return found, timed
}
