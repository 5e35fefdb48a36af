// This file recognizes the names of partitions in log lines.

package serverlog

import (
	"fmt"
	"slices"
	"strings"
)

// PartitionNames returns the names under which assay's clients create a partition: TOPIC-INDEX in a
// system with partitioned topics, and assay-NUMBER in others. A log may also give the topic and the
// index as separate fields, which Entry.Names joins. In a RocketMQ cluster with one broker group, the
// index is the queue ID.
func PartitionNames(topic string, index, number int32) []string {
	return []string{fmt.Sprintf("%s-%d", topic, index), fmt.Sprintf("assay-%d", number)}
}

// Names yields the words of the entry that may be names from PartitionNames.
func (e Entry) Names(yield func(string) bool) {
	e.class = e.classified()
	if e.class.hasPartitionFields {
		r, _ := parseRecord(e.Text)
		yield(r.get("topic") + "-" + r.get("partition"))
		return
	}
	for name := range e.names {
		if !yield(name) {
			return
		}
	}
	for _, line := range e.Continuation {
		line = WithoutColors(line)
		for _, n := range findNames(line) {
			if !yield(n.in(line)) {
				return
			}
		}
	}
}

// names yields the names in one line.
func (l Line) names(yield func(string) bool) {
	found := l.classified().names
	if len(found) == 0 {
		return
	}
	line := WithoutColors(l.Text)
	for _, n := range found {
		if !yield(n.in(line)) {
			return
		}
	}
}

// span is the position of a word in a line.
type span struct{ from, to int }

// name is a word of the form TOPIC-INDEX, or else an index with the topic that it belongs to.
type name struct{ topic, word span }

func (n name) in(line string) string {
	word := line[n.word.from:n.word.to]
	if n.topic == (span{}) {
		return word
	}
	return line[n.topic.from:n.topic.to] + "-" + word
}

// findNames returns the words of the form TOPIC-INDEX in a line, and the pairs of fields such as
// "Topic: T QID: 3", "queueId=3, topic=T" and `"topic":"T","partition":3`. It omits the topic of such a
// pair, because the topic "log-2" is not partition 2 of "log".
func findNames(line string) (found []name) {
	var topics, indexes []span
	var label string
	var at span
	for word := range words(line) {
		at.from = at.to + strings.Index(line[at.to:], word)
		at.to = at.from + len(word)
		switch {
		case isNumber(word) && isIndexLabel(label):
			indexes = append(indexes, at)
		case isTopicLabel(label) && !isIndexLabel(word) && !isTopicLabel(word):
			topics = append(topics, at)
		}
		if dash := strings.LastIndexByte(word, '-'); dash > 0 && isNumber(word[dash+1:]) {
			found = append(found, name{word: at})
		}
		label = word
	}
	if len(topics) == 0 || len(indexes) == 0 {
		return found
	}
	byPosition := func(a, b span) int { return a.from - b.from }
	topicComesFirst := topics[0].from < indexes[0].from
	for _, index := range indexes {
		nearest, _ := slices.BinarySearchFunc(topics, index, byPosition)
		if topicComesFirst || nearest == len(topics) {
			nearest--
		}
		found = slices.DeleteFunc(found, func(n name) bool { return n.word == topics[nearest] })
		found = append(found, name{topic: topics[nearest], word: index})
	}
	slices.SortFunc(found, func(a, b name) int { return byPosition(a.word, b.word) })
	return found
}

func isTopicLabel(word string) bool {
	return isLabel(word, "topic", "topicName", "topic_name", "topicId")
}

func isIndexLabel(word string) bool {
	return isLabel(word, "partition", "partitionId", "partition_id", "partitionIndex", "queue", "queueId", "queue_id", "qid")
}

func isLabel(word string, labels ...string) bool {
	return slices.ContainsFunc(labels, func(label string) bool { return strings.EqualFold(word, label) })
}

func isNumber(word string) bool {
	return !strings.ContainsFunc(word, func(r rune) bool { return r < '0' || r > '9' })
}
