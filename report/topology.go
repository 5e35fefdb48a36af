package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/text"
	"github.com/assay-project/assay/report/topology"
)

// maxChanges is how many changes of leaders a terminal shows: the first ones and the last ones.
const maxChanges = 40

// TopologyText writes what each replica has in the end, who leads each partition, and who led it
// before.
func TopologyText(w io.Writer, t *topology.Topology, term Terminal) error {
	if len(t.Partitions) == 0 {
		return fmt.Errorf("the run has no topology to show: it recorded no write to a partition and no leader")
	}
	p := newPrinter(term)
	p.paragraph(0, layout(t))
	p.section(fmt.Sprintf("Final replica state, at %s", seconds(time.Duration(t.End))))
	replicas := append(replicaTable(t), leadCounts(t)...)
	p.grid(replicas, len(replicas[0]))
	p.line("")
	p.paragraph(0, replicaKey)
	p.section("Leader history")
	changes := t.Changes()
	if len(changes) == 0 {
		p.line("No leaders were recorded.")
	} else {
		rows := changeTable(changes)
		p.table(rows, len(rows[0]))
		if !t.ByNodes {
			p.line("")
			p.paragraph(0, leaderSource(t))
		}
	}
	if len(t.ISRChanges) > 0 {
		p.section("Observed in-sync replicas")
		rows := isrTable(t.ISRChanges)
		p.table(rows, len(rows[0]))
	}
	return p.flush(w)
}

// isrTable has a row for each change of the ISR, or for the first and the last ones of many.
func isrTable(changes []topology.ISRChange) [][]string {
	rows := [][]string{{"time", "partitions", "ISR"}}
	for _, c := range changes {
		rows = append(rows, []string{seconds(time.Duration(c.Time)), partsText(c.Parts), cmp.Or(strings.Join(c.ISR, ", "), "empty")})
	}
	if omitted := len(changes) - maxChanges; omitted > 0 {
		gap := []string{"...", text.Count(int64(omitted), "more change"), ""}
		rows = slices.Replace(rows, 1+maxChanges/2, 1+maxChanges/2+omitted, gap)
	}
	return rows
}

// leaderSource says how the leaders of a run without event logs are known.
func leaderSource(t *topology.Topology) string {
	if t.Sampled {
		return "Leaders were sampled: each time is when a change was first seen, and short terms may be missing."
	}
	return "Leaders were recorded only at the start, at promotions and after the recovery. Elections in between are missing."
}

// replicaKey explains the table of replicas.
const replicaKey = "Each number is the replica's log end offset; ? means that it was not recorded."

// layout says which node has replicas of what.
func layout(t *topology.Topology) string {
	text := text.Count(int64(len(t.Nodes)), "node") + ", " + text.Count(int64(len(t.Partitions)), "partition")
	if t.Groups > 1 {
		return text + fmt.Sprintf(", %d replication groups: partition p is in group p mod %d.", t.Groups, t.Groups)
	}
	for i := range t.Partitions {
		if slices.ContainsFunc(t.Partitions[i].Replicas, func(r topology.Replica) bool { return r.Role == topology.None }) {
			return text + "."
		}
	}
	return text + ": every node has a replica of each."
}

// replicaTable has a row for each partition and a column for each node, with a head.
func replicaTable(t *topology.Topology) [][]string {
	topics := slices.ContainsFunc(t.Partitions, func(p topology.Partition) bool { return p.Topic != "" })
	row := func(partition, topic, group string, cells []string) []string {
		row := []string{partition}
		if topics {
			row = append(row, topic)
		}
		if t.Groups > 1 {
			row = append(row, group)
		}
		return append(row, cells...)
	}
	rows := [][]string{row("partition", "topic", "group", t.Nodes)}
	for i := range t.Partitions {
		p := &t.Partitions[i]
		rows = append(rows, row(fmt.Sprint(p.Number), p.Topic, fmt.Sprint(p.Group), replicaCells(p)))
	}
	return rows
}

// leadCounts are rows below a replicaTable: how many partitions each node leads, in the end and at
// first.
func leadCounts(t *topology.Topology) [][]string {
	last, first := make([]int, len(t.Nodes)), make([]int, len(t.Nodes))
	for i := range t.Partitions {
		p := &t.Partitions[i]
		for j, r := range p.Replicas {
			if r.Role == topology.Leader {
				last[j]++
			}
			if len(p.Leaders) > 0 && p.Leaders[0].Node == t.Nodes[j] {
				first[j]++
			}
		}
	}
	head := len(replicaTable(t)[0]) - len(t.Nodes)
	row := func(name string, counts []int) []string {
		row := make([]string, head, head+len(counts))
		row[0] = name
		for _, n := range counts {
			row = append(row, fmt.Sprintf("%d of %d", n, len(t.Partitions)))
		}
		return row
	}
	return [][]string{row("final leader", last), row("first leader", first)}
}

// replicaCells says what each node has of a partition.
func replicaCells(p *topology.Partition) []string {
	most := int64(histories.Unset)
	for _, r := range p.Replicas {
		if r.Role == topology.Leader {
			most = r.End
		}
	}
	roles := map[topology.Role]string{topology.Leader: "leader ", topology.Follower: "follower ", topology.InSync: "in sync ", topology.NotInSync: "out of sync "}
	cells := make([]string, len(p.Replicas))
	for i, r := range p.Replicas {
		switch {
		case r.End == histories.Unset && r.Role == topology.None:
			cells[i] = "-"
		case r.End == histories.Unset:
			cells[i] = roles[r.Role] + "?"
		case r.End < most:
			cells[i] = fmt.Sprintf("%s%d, %s behind", roles[r.Role], r.End, text.Thousands(most-r.End))
		default:
			cells[i] = fmt.Sprintf("%s%d", roles[r.Role], r.End)
		}
	}
	return cells
}

// changeTable has a row for each change of leader; of many only the first ones and the last ones.
func changeTable(changes []topology.Change) [][]string {
	rows := [][]string{{"time", "partitions", "leader", "epoch", "leaderless for", "preceded by"}}
	for i := range changes {
		if left := len(changes) - maxChanges; left > 0 && i >= maxChanges/2 && i < maxChanges/2+left {
			if i == maxChanges/2 {
				rows = append(rows, []string{"...", text.Count(int64(left), "more change"), "", "", "", ""})
			}
			continue
		}
		c := &changes[i]
		epoch, vacant := "", ""
		if c.Epoch > 0 {
			epoch = fmt.Sprint(c.Epoch)
		}
		if c.Vacant > 0 {
			vacant = latency(time.Duration(c.Vacant))
		}
		rows = append(rows, []string{seconds(time.Duration(c.From)), partsText(c.Parts), passed(c), epoch, vacant, c.After})
	}
	return withoutEmpty(rows)
}

// withoutEmpty leaves out the columns that have nothing but a head.
func withoutEmpty(rows [][]string) [][]string {
	for i := len(rows[0]) - 1; i >= 0; i-- {
		if !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[i] != "" }) {
			for j := range rows {
				rows[j] = slices.Delete(rows[j], i, i+1)
			}
		}
	}
	return rows
}

// passed says from whom the leadership went to whom.
func passed(c *topology.Change) string {
	switch c.Before {
	case "":
		return c.Node
	case c.Node:
		return c.Node + " again"
	}
	return c.Before + " -> " + c.Node
}

// partsText lists partitions: "0 to 2, 7, 8".
func partsText(all []int32) string {
	sorted := slices.Sorted(slices.Values(all))
	var texts []string
	for len(sorted) > 0 {
		n := 1
		for n < len(sorted) && sorted[n] == sorted[n-1]+1 {
			n++
		}
		if n == 2 {
			n = 1
		}
		texts = append(texts, parts{sorted[0], sorted[n-1]}.String())
		sorted = sorted[n:]
	}
	return strings.Join(texts, ", ")
}
