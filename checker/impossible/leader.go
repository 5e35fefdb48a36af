// A leader may refuse a retry or state a low end for good reasons: it has been replaced, or the log
// has lost messages. So the rules here use only messages that are in their place in the end, and
// accuse only a node that provably had them.

package impossible

import (
	"cmp"
	"slices"
	"sort"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/recorded"
	"github.com/assay-project/assay/checker/timeline"
	"github.com/assay-project/assay/histories"
)

const (
	// remembered is how many of a producer's last batches a partition has to recognise.
	remembered = 5
	// soon is too short for a replaced leader to learn of that, catch up and lead again, in ns.
	soon = int64(300e6)
)

// shown says that a node acknowledged or served a message. known is the index of the op from which
// on that is certain.
type shown struct {
	*recorded.Send
	by    string
	known int64
}

// kept reports whether the i-th Send was acknowledged, and is at that offset in the end.
func (j *judge) kept(i int32) bool {
	return i >= 0 && j.v.Sends[i].Type == histories.OK && j.v.Sends[i].Offset != histories.Unset && j.v.InTruth(i) && !j.v.Moved(i)
}

// had reports whether a node certainly had a message at a time, and knew that it counts. Either the
// node showed the message itself, and no fault has touched its disk since. Or it acknowledged the
// next message of the final log, and cannot have been a replaced leader until then.
func (j *judge) had(node string, m shown, at int64) bool {
	harmed := j.v.Timeline.Any(timeline.Between(m.Call, at), func(s *histories.Strike) bool {
		return s.Harm != histories.HarmNone && s.Harm != histories.HarmLeadership && slices.Contains(s.Nodes, node)
	})
	if node == "" || m.by == node && !harmed {
		return node != ""
	}
	for _, i := range j.v.Part(m.Part).Sends {
		if s := &j.v.Sends[i]; s.Offset > m.Offset && s.Return >= at && s.Full() && j.kept(i) {
			return s.Node == node && (s.Return <= at+soon || j.followed(node, m))
		}
	}
	return false
}

// followed reports whether a node knew that it did not lead when another one showed a message: no
// fault can have kept that from it. If it leads later, it has taken over.
func (j *judge) followed(node string, m shown) bool {
	during := timeline.Between(m.Call-checker.Fenced, j.v.Op(m.known).Time)
	return m.by != node && m.by == m.Node && !j.v.Timeline.Any(during, func(s *histories.Strike) bool {
		return !s.Stops() || slices.Contains(s.Nodes, node)
	})
}

// refused judges a send in doubt whose last attempt was refused as out of order. If the log has its
// batch, the leader had to recognise the retry, unless it lacked the producer's batch before it, or
// has too many after it.
func (j *judge) refused(i int32) {
	if i < 0 || !j.v.InTruth(i) {
		return
	}
	s := &j.v.Sends[i]
	before, after := j.neighbours(s)
	if before < 0 || after >= remembered || !j.kept(before) {
		return
	}
	// A batch that was acknowledged after the refusal may have been stored after it, too.
	if b := &j.v.Sends[before]; b.Full() && b.Done < s.Done && j.had(s.Node, shown{b, b.Node, b.Done}, s.Return) {
		j.report(violation{retryRecognized, s.Part, s.Node, s.Return}, []int64{b.Invoke, b.Done, s.Invoke, s.Done},
			"%s rejected message %d of partition %d as out of order, "+
				"although the log has it, and its producer's previous batch was acknowledged at offset %d",
			s.Node, s.Value, s.Part, b.Offset)
	}
}

// noGap judges a send that was refused as out of order, and is not in doubt. No batch is missing if
// the node had the one that the producer sent just before. Clients take this error for a loss: they
// give up, or send their open batches again with new numbers.
func (j *judge) noGap(i int32) {
	if i < 0 || j.v.Sends[i].Seq < 2 {
		return
	}
	s := &j.v.Sends[i]
	all := j.v.Part(s.Part).Sends
	for _, before := range slices.Backward(all[:sort.Search(len(all), func(k int) bool { return j.v.Sends[all[k]].Return > s.Call })]) {
		b := &j.v.Sends[before]
		if b.Producer != s.Producer || s.Producer == 0 && b.Proc != s.Proc {
			continue
		}
		m := shown{b, b.Node, b.Done}
		if b.Seq == s.Seq-1 && b.Full() && j.kept(before) && j.had(s.Node, m, s.Call) && j.had(s.Node, m, s.Return) {
			j.report(violation{sequenceGapJustified, s.Part, s.Node, s.Return}, []int64{b.Invoke, b.Done, s.Invoke, s.Done},
				"%s rejected message %d of partition %d as out of order, "+
					"although its producer's previous batch was acknowledged at offset %d",
				s.Node, s.Value, s.Part, b.Offset)
		}
		return
	}
}

// neighbours finds a send in the final log. It returns the last message of the same producer before
// it, or -1, and how many batches after it the producer had sent by the end of the send.
func (j *judge) neighbours(s *recorded.Send) (before int32, after int) {
	before = -1
	found, batch := false, s.Invoke
	j.v.Each(j.v.Part(s.Part).Truth.Chains[0], func(m histories.Message, _ *recorded.Read) {
		i := j.v.SendOf(m.Value)
		if i < 0 {
			return
		}
		switch o := &j.v.Sends[i]; {
		case o.Producer != s.Producer || s.Producer == 0 && o.Proc != s.Proc:
		case o.Invoke == s.Invoke:
			found = true
		case !found:
			before = i
		case o.Invoke != batch && o.Invoke < s.Done:
			after, batch = after+1, o.Invoke
		}
	})
	if !found {
		return -1, 0
	}
	return before, after
}

// ends judges the answers to requests for the latest offset: none hides a message that was shown
// before the request. Package lookups judges them too, but not while leaders may change.
func (j *judge) ends(p *recorded.Part, acksShown bool) {
	lists := slices.DeleteFunc(slices.Clone(p.Lists), func(i int32) bool { return j.v.Lists[i].Stamp != histories.Latest })
	if len(lists) == 0 {
		return
	}
	slices.SortFunc(lists, func(a, b int32) int { return cmp.Compare(j.v.Lists[a].Invoke, j.v.Lists[b].Invoke) })
	all, highest := j.shown(p, acksShown), make(map[string]shown) // by node
	var top shown
	for _, i := range lists {
		l := &j.v.Lists[i]
		for ; len(all) > 0 && all[0].known < l.Invoke; all = all[1:] {
			if m := highest[all[0].by]; m.Send == nil || all[0].Offset > m.Offset {
				highest[all[0].by] = all[0]
			}
			if acksShown && (top.Send == nil || all[0].Offset > top.Offset) {
				top = all[0]
			}
		}
		for _, m := range []shown{highest[l.Node], top} {
			if m.Send != nil && l.Offset <= m.Offset && j.had(l.Node, m, l.Return) {
				j.report(violation{latestOffsetComplete, p.ID, l.Node, l.Return}, []int64{m.Invoke, m.known, l.Invoke, l.Done},
					"%s reported %d as the end offset of partition %d, "+
						"although it had message %d at offset %d, which %s had acknowledged or served before",
					l.Node, l.Offset, p.ID, m.Value, m.Offset, recorded.OrSystem(m.by))
				break
			}
		}
	}
}

// shown returns the last message of each read of a partition and, if acks, the acknowledged ones,
// in the order in which they were known.
func (j *judge) shown(p *recorded.Part, acks bool) []shown {
	all := make([]shown, 0, len(p.Sends)+len(p.Reads))
	for _, i := range p.Sends {
		if s := &j.v.Sends[i]; acks && s.Full() && j.kept(i) {
			all = append(all, shown{s, s.Node, s.Done})
		}
	}
	for _, i := range p.Reads {
		r := &j.v.Reads[i]
		if len(r.Msgs) == 0 {
			continue
		}
		// Until its send is over, a message that was read may be lost and stored again.
		m := r.Msgs[len(r.Msgs)-1]
		if s := j.v.SendOf(m.Value); j.kept(s) && j.v.Sends[s].Offset == m.Offset && j.v.Sends[s].Part == p.ID {
			all = append(all, shown{&j.v.Sends[s], r.Node, max(r.Done, j.v.Sends[s].Done)})
		}
	}
	slices.SortStableFunc(all, func(a, b shown) int { return cmp.Compare(a.known, b.known) })
	return all
}
