package testcluster

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/output/text"
)

// Scope limits a report (a call to Handled) or a check to a consumer group and topics. The zero
// value covers all groups and topics.
type Scope struct {
	Group  string
	Topics []string
}

// report records that the program under test handled a message once.
type report struct {
	Scope
	name string
	timestamp
}

// Handled records that the program under test has processed messages. A call without IDs
// declares that the test reports them, so a message without a report was not processed.
func (c *Cluster) Handled(scope Scope, ids ...string) {
	l := c.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reportingEnabled = true
	for _, id := range ids {
		hash := maphash.String(l.seed, id)
		l.handled[hash] = append(l.handled[hash], report{scope, quoteTruncated(id), l.now()})
	}
}

// trimRetrySuffix strips the suffix that Spring Kafka adds to retry topics and to their groups.
func trimRetrySuffix(name string) string {
	if base, ok := strings.CutSuffix(strings.TrimRight(name, "-0123456789"), "-retry"); ok {
		return base
	}
	return name
}

// withoutRetryTopic returns the content of a message before it was forwarded to a retry topic.
func (c content) withoutRetryTopic() content {
	return content{trimRetrySuffix(c.topic), c.key, c.value}
}

// reportMatchesGroup reports whether a report names a group, directly or through a retry topic.
func (k *check) reportMatchesGroup(r report, group, topic string) bool {
	return r.Group == group || k.groups[r.Group][topic] == nil && trimRetrySuffix(r.Group) == trimRetrySuffix(group)
}

// reportCoversTopic reports whether a topic is in the scope of a report.
func (k *check) reportCoversTopic(r report, topic string) bool {
	sameTopic := func(t string) bool { return trimRetrySuffix(t) == trimRetrySuffix(topic) }
	if len(r.Topics) > 0 {
		return slices.ContainsFunc(r.Topics, sameTopic)
	}
	for subscribed := range k.groups[r.Group] {
		if sameTopic(subscribed) {
			return true
		}
	}
	return len(k.groups[r.Group]) == 0
}

// reportsOf returns the reports that identify a message unambiguously, oldest first.
func (k *check) reportsOf(m *message) (all []report) {
	for _, id := range m.ids {
		for _, r := range k.handled[id] {
			isOtherMatch := func(o *message) bool {
				return o.withoutRetryTopic() != m.withoutRetryTopic() && k.reportCoversTopic(r, o.topic)
			}
			switch {
			case !k.reportCoversTopic(r, m.topic):
			case k.extractID == nil && slices.ContainsFunc(k.byID[id], isOtherMatch):
				k.addHint(fmt.Sprintf("The reported ID %s matches %d messages, so it is ignored. Report a unique ID, "+
					"or specify its topic.", r.name, len(k.byID[id])))
			default:
				all = append(all, r)
			}
		}
	}
	slices.SortFunc(all, func(a, b report) int { return a.seq - b.seq })
	return all
}

// groupsWithoutReport returns the checked groups that may not have handled a message, and whether
// any report is missing. A report without a group counts only if a single group lacks one: with
// several, one group's duplicate could stand in for another's report.
func (k *check) groupsWithoutReport(m *message) (groups []string, missing bool) {
	reports, withoutGroup := k.reportsOf(m), 0
	for _, r := range reports {
		if r.Group == "" {
			withoutGroup++
		}
	}
	groups = k.subscribers(m.topic)
	if k.group != "" && !slices.Contains(groups, k.group) {
		groups = append(groups, k.group)
	}
	hasGroups := len(groups) > 0
	groups = slices.DeleteFunc(groups, func(g string) bool {
		return slices.ContainsFunc(reports, func(r report) bool {
			return k.reportMatchesGroup(r, g, m.topic)
		}) || k.isExemptFromReport(g, m)
	})
	isAttributable := len(groups) == 1 && withoutGroup > 0
	missing = !hasGroups && len(reports) == 0 || len(groups) > 0 && !isAttributable
	if missing && withoutGroup > 0 {
		k.addGroupHint(m.topic)
	}
	if k.group != "" {
		return []string{k.group}, missing && slices.Contains(groups, k.group)
	}
	return groups, missing
}

func (k *check) addGroupHint(topic string) {
	k.addHint(fmt.Sprintf("Several groups read topic %q. Specify the group in each report.", topic))
}

func (k *check) isReported(m *message) bool {
	_, missing := k.groupsWithoutReport(m)
	return !missing
}

// explainUnhandled explains what happened to a message whose report is missing.
func (k *check) explainUnhandled(m *message) string {
	i := slices.IndexFunc(m.ackedRecords, func(s *storedRecord) bool { return s.firstRead.seq > 0 })
	if i < 0 {
		i = slices.IndexFunc(m.ackedRecords, func(s *storedRecord) bool { return !k.isLost(s) })
		return k.explainUnread(m, m.ackedRecords[max(i, 0)])
	}
	s := m.ackedRecords[i]
	groups, _ := k.groupsWithoutReport(m)
	if slices.ContainsFunc(k.reportsOf(m), func(r report) bool { return r.Group == "" }) {
		return fmt.Sprintf("its reports do not show that each of the groups %q handled it", k.subscribers(m.topic))
	}
	for _, group := range groups {
		if c, ok := k.firstCommitPast(group, s, s.firstRead); ok {
			return fmt.Sprintf("group %q committed offset %d at %s, but never handled the message: "+
				"it committed before processing%s", group, c.offset, text.Seconds(c.at, 3), k.nearestFaultSuffix(m, c.timestamp))
		}
	}
	subject := ""
	if len(k.reportsOf(m)) > 0 {
		subject = fmt.Sprintf("group %q ", groups[0])
	}
	return "a client read it at " + text.Seconds(s.firstRead.at, 3) +
		", but " + subject + "never handled it" + k.nextFaultSuffix(s.firstRead)
}

// firstUnknownReport returns the first reported ID if no report matches any message, and else "".
func (k *check) firstUnknownReport() string {
	isReported := func(id uint64) bool { return len(k.handled[id]) > 0 }
	if slices.ContainsFunc(k.messages, func(m *message) bool { return slices.ContainsFunc(m.ids, isReported) }) {
		return ""
	}
	var first report
	for _, reports := range k.handled {
		if len(reports) > 0 && (first.seq == 0 || reports[0].seq < first.seq) {
			first = reports[0]
		}
	}
	return first.name
}
