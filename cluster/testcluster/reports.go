package testcluster

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/text"
)

// Scope limits a report or a check. The zero value covers all groups and topics.
type Scope struct {
	Group  string
	Topics []string
}

// report records that the program under test handled a message once.
type report struct {
	Scope
	name string
	moment
}

// Handled records that the program under test has processed messages. After the first call, even
// one without IDs, only reported messages count as processed.
func (c *Cluster) Handled(scope Scope, ids ...string) {
	l := c.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reports = true
	for _, id := range ids {
		hash := maphash.String(l.seed, id)
		l.handled[hash] = append(l.handled[hash], report{scope, shortened(id), l.now()})
	}
}

// withoutRetry strips the suffix that Spring Kafka adds to retry topics and to their groups.
func withoutRetry(name string) string {
	if base, ok := strings.CutSuffix(strings.TrimRight(name, "-0123456789"), "-retry"); ok {
		return base
	}
	return name
}

// original returns the content of a message before it was forwarded to a retry topic.
func (c content) original() content { return content{withoutRetry(c.topic), c.key, c.value} }

// sameGroup reports whether a report names a group, directly or through a retry topic.
func (k *check) sameGroup(r report, group, topic string) bool {
	return r.Group == group || k.groups[r.Group][topic] == nil && withoutRetry(r.Group) == withoutRetry(group)
}

// covers reports whether a topic is in the scope of a report.
func (k *check) covers(r report, topic string) bool {
	same := func(t string) bool { return withoutRetry(t) == withoutRetry(topic) }
	if len(r.Topics) > 0 {
		return slices.ContainsFunc(r.Topics, same)
	}
	for subscribed := range k.groups[r.Group] {
		if same(subscribed) {
			return true
		}
	}
	return len(k.groups[r.Group]) == 0
}

// reportsOf returns the reports that identify a message unambiguously, oldest first.
func (k *check) reportsOf(m *message) (all []report) {
	for _, id := range m.ids {
		for _, r := range k.handled[id] {
			other := func(o *message) bool { return o.original() != m.original() && k.covers(r, o.topic) }
			switch {
			case !k.covers(r, m.topic):
			case k.id == nil && slices.ContainsFunc(k.byID[id], other):
				k.hint(fmt.Sprintf("The reported ID %s matches %d messages, so it is ignored. Report a unique ID, "+
					"or specify its topic.", r.name, len(k.byID[id])))
			default:
				all = append(all, r)
			}
		}
	}
	slices.SortFunc(all, func(a, b report) int { return a.n - b.n })
	return all
}

// unreported returns the checked groups that may not have handled a message, and whether any report
// is missing. A report without a group counts for one group only.
func (k *check) unreported(m *message) (groups []string, missing bool) {
	reports, unnamed := k.reportsOf(m), 0
	for _, r := range reports {
		if r.Group == "" {
			unnamed++
		}
	}
	groups = k.subscribers(m.topic)
	if k.group != "" && !slices.Contains(groups, k.group) {
		groups = append(groups, k.group)
	}
	hasGroups := len(groups) > 0
	groups = slices.DeleteFunc(groups, func(g string) bool {
		return slices.ContainsFunc(reports, func(r report) bool { return k.sameGroup(r, g, m.topic) }) || k.unreportable(g, m)
	})
	missing = !hasGroups && len(reports) == 0 || unnamed < len(groups)
	if missing && unnamed > 0 {
		k.hintAtGroups(m.topic)
	}
	if k.group != "" {
		return []string{k.group}, missing && slices.Contains(groups, k.group)
	}
	return groups, missing
}

func (k *check) hintAtGroups(topic string) {
	k.hint(fmt.Sprintf("Several groups read topic %q. Specify the group in each report.", topic))
}

func (k *check) reported(m *message) bool {
	_, missing := k.unreported(m)
	return !missing
}

// unhandled explains what happened to a message whose report is missing.
func (k *check) unhandled(m *message) string {
	i := slices.IndexFunc(m.acks, func(s *stored) bool { return s.read.n > 0 })
	if i < 0 {
		i = slices.IndexFunc(m.acks, func(s *stored) bool { return !k.lost(s) })
		return k.unread(m, m.acks[max(i, 0)])
	}
	s := m.acks[i]
	groups, _ := k.unreported(m)
	if slices.ContainsFunc(k.reportsOf(m), func(r report) bool { return r.Group == "" }) {
		return fmt.Sprintf("not all of the groups %q reported it as handled", k.subscribers(m.topic))
	}
	for _, group := range groups {
		if c, ok := k.firstBeyond(group, s, s.read); ok {
			return fmt.Sprintf("group %q committed offset %d at %s, but never handled the message: "+
				"it committed before processing%s", group, c.offset, text.Seconds(c.at, 3), k.faultNear(m, c.moment))
		}
	}
	who := ""
	if len(k.reportsOf(m)) > 0 {
		who = fmt.Sprintf("group %q ", groups[0])
	}
	return "a client read it at " + text.Seconds(s.read.at, 3) + ", but " + who + "never handled it" + k.since(s.read)
}

// firstUnknownReport returns the first reported ID if no report matches any message, and else "".
func (k *check) firstUnknownReport() string {
	isReported := func(id uint64) bool { return len(k.handled[id]) > 0 }
	if slices.ContainsFunc(k.messages, func(m *message) bool { return slices.ContainsFunc(m.ids, isReported) }) {
		return ""
	}
	var first report
	for _, reports := range k.handled {
		if len(reports) > 0 && (first.n == 0 || reports[0].n < first.n) {
			first = reports[0]
		}
	}
	return first.name
}
