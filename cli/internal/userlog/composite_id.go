package userlog

import (
	"slices"
	"strings"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
)

// This file extends a message id that many messages share, such as a key, with other columns: for
// example, customer+payload. With a shared id, only the numbers of sends and reads can be compared,
// so a duplicate of one message would hide the loss of another.

// extendID joins the named columns to the id.
func (b *binding) extendID(names []string) {
	for _, name := range names {
		b.id = append(slices.Clip(b.id), b.findColumn(name))
	}
}

// idNames returns the id's columns as --columns names them.
func (b *binding) idNames() string {
	var names []string
	for _, c := range b.id {
		names = append(names, c.Name)
	}
	return strings.Join(names, "+")
}

// extensionCandidates returns the unused columns that distinguish rows with the same id. The values
// of each candidate are those of the extended id.
func (b *binding) extensionCandidates() (all []candidate) {
	ids := len(b.distinctValues(b.id...))
	for _, c := range b.table.Columns {
		if b.hasExclusiveRole(c) || c.Label == table.LabelWords || c.Label == table.LabelLine || b.allMatch(c, b.side.isTime) {
			continue
		}
		if values := b.distinctValues(append(slices.Clip(b.id), c)...); len(values) > ids {
			all = append(all, candidate{[]*table.Column{c}, idRank(c), values})
		}
	}
	slices.SortStableFunc(all, func(x, y candidate) int { return x.rank - y.rank })
	return all
}

// proposeCompositeIDs returns alternative ways to check the logs, each of which extends a repeated
// id with a column that the producer and consumer logs both have.
func (c *checkPass) proposeCompositeIDs() (all []alternative) {
	sent, read := c.sent.first, c.read.first
	if read == nil || 10*c.sharedIDs <= c.matches || c.offsetAgreement > 0 || !c.idIsGuessed() || len(sent.id) >= maxIDColumns {
		return nil
	}
	others := read.extensionCandidates()
	for _, x := range sent.extensionCandidates() {
		i := slices.IndexFunc(others, func(y candidate) bool { return 5*x.countShared(y) >= 4*len(y.values) })
		if i < 0 || len(all) == maxIDColumns {
			continue
		}
		ours, theirs := x.columns[0], others[i].columns[0]
		sentID, readID := append(slices.Clip(sent.id), ours), append(slices.Clip(read.id), theirs)
		a := c.offer(c.currentIDReading(), c.idReading(sent.asID(true, sentID...), read.asID(true, readID...), sentID))
		a.sentParts, a.readParts = append(slices.Clip(c.sentParts), ours.Name), append(slices.Clip(c.readParts), theirs.Name)
		a.evaluate = func(other *checkPass) support {
			current, proposed := c.result, other.result
			switch {
			case 5*(proposed.Unexpected.Count+proposed.Duplicate.Count-current.Unexpected.Count-current.Duplicate.Count) > proposed.Read:
				return refuted // the column changes in transit
			case (x.rank == rankValue || x.rank == rankKey) && ours.Label != table.LabelRest && proposed.Sent == current.Sent &&
				proposed.Read == current.Read:
				return proven
			}
			return plausible
		}
		all = append(all, a)
	}
	return all
}
