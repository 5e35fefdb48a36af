package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/assay-project/assay/histories"
)

// parts are the numbers of a topic's partitions, from the first to the last.
type parts struct{ first, last int32 }

func (p parts) has(part int32) bool { return p.first <= part && part <= p.last }

// topicLives has the partitions of each life of the topics that were made or deleted under load.
type topicLives map[string][]parts

// add takes the invocation of a Create or Delete.
func (t topicLives) add(inv *histories.Op) {
	life := parts{inv.Part, inv.Part + int32(max(inv.Value, 1)) - 1}
	if inv.Topic != "" && !slices.Contains(t[inv.Topic], life) {
		t[inv.Topic] = append(t[inv.Topic], life)
	}
}

// remade reports whether a partition is of a topic that was made or deleted under load.
func (t topicLives) remade(part int32) bool {
	for _, lives := range t {
		if slices.ContainsFunc(lives, func(l parts) bool { return l.has(part) }) {
			return true
		}
	}
	return false
}

// text says which partitions belong to which topic; empty where there is one topic only. used has
// the topic of each partition that a client used.
func (t topicLives) text(used map[int32]string) string {
	all, lasting := maps.Clone(t), make(map[string][]int32)
	for part, topic := range used {
		if topic != "" && !t.remade(part) {
			lasting[topic] = append(lasting[topic], part)
		}
	}
	for topic, of := range lasting {
		all[topic] = append(all[topic], parts{slices.Min(of), slices.Max(of)})
	}
	var topics []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		var texts []string
		for _, l := range slices.SortedFunc(slices.Values(all[name]), func(a, b parts) int { return int(a.first) - int(b.first) }) {
			texts = append(texts, l.String())
		}
		topics = append(topics, fmt.Sprintf("%s has %s", name, strings.Join(texts, ", recreated with ")))
	}
	if len(topics) == 0 {
		return ""
	}
	return "partitions: topic " + strings.Join(topics, "; ")
}

func (p parts) String() string {
	if p.first == p.last {
		return fmt.Sprint(p.first)
	}
	return fmt.Sprintf("%d to %d", p.first, p.last)
}
