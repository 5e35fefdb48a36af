package impossible_test

import (
	"testing"
	"time"

	"github.com/assay-project/assay/checker/impossible"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/histories/histtest"
)

// n1 has offsets 0 to 4 and begins to lead. During a fault it refuses an offset as past the end.
func TestPastEndOfItsOwnLog(t *testing.T) {
	const text = "although its own log reached that far"
	for _, c := range []struct {
		name, text string
		from       int64
		log        uint64 // 0: all partitions share it
		then       histories.NodeEvent
	}{
		{name: "it is the end", from: 5, text: text},
		{name: "it is past the end", from: 6},
		{name: "a batch is being written", from: 6, then: histories.NodeEvent{Kind: histories.NodeAppended, Topic: 7, Offset: 5, Last: 5}},
		{name: "the log was cut", from: 5, then: histories.NodeEvent{Kind: histories.NodeCut}},
		{name: "its own log was cut", log: 7, from: 5, then: histories.NodeEvent{Kind: histories.NodeCut, Topic: 7}},
		{name: "another log was cut", log: 7, from: 5, then: histories.NodeEvent{Kind: histories.NodeCut, Topic: 7, Part: 1}, text: text},
		{name: "the topic was made again", from: 5, then: histories.NodeEvent{Kind: histories.NodeAppended, Makes: 8}},
	} {
		b := histtest.New()
		b.Inject("partition", "n2")
		b.At(time.Second).Poll(2, 0, c.from).On("n1").Fail()
		b.History()[len(b.History())-1].Err = histories.PastEnd
		b.Whole(0)
		events := []histories.NodeEvent{
			{Kind: histories.NodeOpened, Topic: c.log}, {Kind: histories.NodeAppended, Topic: c.log, Makes: 7},
			{Kind: histories.NodeAppended, Topic: 7, Last: 4}, {Kind: histories.NodeLed, Topic: c.log}, c.then,
		}
		for i := range events {
			events[i].Time, events[i].Node = int64(i+1), "n1"
		}
		found(t, impossible.Checker{}, recorded.Of(b.History()).WithNodes(events), c.text, c.name)
	}
}
