package copies

import (
	"fmt"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/output/text"
)

// Reasons why a whole run is not measured.
const (
	disksUnused         = "the nodes keep their messages in memory, or outside the data directory"
	nothingAcknowledged = "no write was fully acknowledged"
)

var doubtTexts = [doubtCount]string{
	otherEncoding:  "another write, such as to a compressed write-ahead log, may have held a copy",
	onNonMember:    "a node outside the replication group had a copy",
	maybeLost:      "a fault may have destroyed a copy before the response",
	inMemory:       "a node may have held its copy in memory",
	mappedFile:     "a mapped file may have held a copy",
	uncertainClock: "the nodes' clock is too uncertain",
	missedSyncs:    "sync and syncfs calls cannot be intercepted on this machine",
	storedEarlier:  "a disk had the message before its request, as after a retry",
	traceGap:       "a part of the disks' trace was lost",
	unrecognized:   "no write contained the message in a recognizable form; it may be compressed or encrypted",
}

// newAnomaly describes a false claim. verb says what the response did with the message.
func (s *check) newAnomaly(c *claim, proof *shortfall, verb string) checker.Anomaly {
	a := checker.Anomaly{
		Class: checker.EarlyAck, Kind: proof.kind, Part: c.part, Values: []int64{c.value},
		Witnesses: []int64{c.invoke, c.op}, At: c.at, Node: c.node, Detail: proof.describe(),
	}
	if c.offset != histories.Unset {
		a.Offsets = []int64{c.offset}
	}
	subject := fmt.Sprint("message ", c.value)
	if !s.run.IsQueue() {
		subject += fmt.Sprint(" of partition ", c.part)
	}
	a.Explanation = fmt.Sprintf("%s was %s by %s at %s, when %s",
		subject, verb, recorded.OrSystem(c.node), histories.Seconds(c.at), a.Detail)
	return a
}

func (s *shortfall) describe() string {
	if s.leader != "" {
		return s.leader + " itself had not synced it; the guarantee requires the leader's copy"
	}
	required := fmt.Sprintf("; the guarantee requires %d", s.required)
	if s.kind == checker.NotReplicated {
		return "faults had confined it to " + text.Count(len(s.nodes), "node") + " since its request" + required
	}
	verb := "synced"
	if s.kind == checker.NotWritten {
		verb = "written"
	}
	if len(s.nodes) == 0 {
		return "no node had " + verb + " it" + required
	}
	return fmt.Sprintf("at most %s (%s) had %s it%s", text.Count(len(s.nodes), "node"), text.And(s.nodes), verb, required)
}
