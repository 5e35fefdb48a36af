package userlog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/assay-project/assay/cli/internal/userlog/internal/table"
	"github.com/assay-project/assay/internal/output/text"
)

// This file builds the options that select a reading, and prints them as flags of `assay check`.
// The flags must work when they are appended to the user's command.

// roleColumns assigns columns to roles, like columnSpec.names.
type roleColumns map[role]string

// idReading returns the reading in which the given columns of each side identify a message.
func (c *checkPass) idReading(sent, read roleColumns, columns []*table.Column) reading {
	return reading{fmt.Sprintf("%s identifies a message", describeColumns(columns)), c.withColumns(sent, read)}
}

// currentIDReading returns the reading that confirms the id of this pass.
func (c *checkPass) currentIDReading() reading {
	sent, read := c.sent.first, c.read.first
	return c.idReading(sent.asID(sent.idMayRepeat, sent.id...), read.asID(sent.idMayRepeat, read.id...), sent.id)
}

// columnReading returns the reading in which one column of each side's first file is the id.
func (c *checkPass) columnReading(sent, read *table.Column) reading {
	mayRepeat := idRank(sent) >= rankValue
	return c.idReading(c.sent.first.asID(mayRepeat, sent), c.read.first.asID(mayRepeat, read), []*table.Column{sent})
}

// offsetReading returns the reading in which the partition and the offset are the id.
func (c *checkPass) offsetReading() reading {
	sent, read := c.sent.first, c.read.first
	return c.idReading(sent.asID(false, sent.offsetColumns()...), read.asID(false, read.offsetColumns()...), sent.offsetColumns())
}

// describeColumns names the columns of an id for the user.
func describeColumns(columns []*table.Column) string {
	var names []string
	for _, c := range columns {
		names = append(names, c.Name)
	}
	if len(columns) == 1 && columns[0].Label == "" {
		return "column " + names[0]
	}
	return strconv.Quote(strings.Join(names, "+"))
}

// asID assigns columns to the role of the id.
func (b *binding) asID(mayRepeat bool, columns ...*table.Column) roleColumns {
	var names []string
	for _, c := range columns {
		names = append(names, b.flagName(c))
	}
	if mayRepeat {
		return roleColumns{roleValue: strings.Join(names, "+")}
	}
	return roleColumns{roleID: strings.Join(names, "+")}
}

// flagName returns a name by which --columns finds a column. Some characters have a meaning there.
func (b *binding) flagName(c *table.Column) string {
	for _, name := range []string{c.Name, normalizeName(c.Name)} {
		if name != "" && !strings.ContainsAny(name, ",%+") && b.findColumn(name) == c {
			return name
		}
	}
	return strconv.Itoa(c.Index + 1)
}

// withColumns returns the options with further assignments for each side.
func (c *checkPass) withColumns(sent, read roleColumns) Options {
	// A kcat format cannot be extended. The other side's assignment then selects the matching column.
	switch {
	case c.read.spec.format != "" && c.sent.spec.format == "":
		read = nil
	case c.sent.spec.format != "" && c.read.spec.format == "" && read != nil:
		sent = nil
	}
	opts := c.Options
	opts.SentColumns = cmp.Or(c.sent.extendSpec(sent), c.SentColumns)
	opts.ReadColumns = cmp.Or(c.read.extendSpec(read), c.ReadColumns)
	return opts
}

// extendSpec returns the side's value of --columns with further assignments. It returns "" if there
// are none, or if the side has a kcat format that stays.
func (s *side) extendSpec(added roleColumns) string {
	if s.spec.format != "" && added == nil {
		return ""
	}
	names := make(roleColumns)
	for r, name := range s.spec.names {
		// Only a value that both sides share may name a column that one of them lacks.
		exists := name == "" || name == fileColumn || s.specFound[r]
		replaced := r <= roleValue && added[roleID]+added[roleValue] != ""
		if exists && !replaced {
			names[r] = name
		}
	}
	maps.Copy(names, added)
	var items []string
	for _, r := range slices.Sorted(maps.Keys(names)) {
		items = append(items, roleNames[r]+"="+names[r])
	}
	return strings.Join(items, ",")
}

// withStatus returns the options with which lines of the given texts are acknowledged, or are not.
// All other lines keep their meaning.
func (c *checkPass) withStatus(texts []string, isAcked bool) Options {
	outcomes := make(map[string]bool) // by text: whether it is acknowledged
	for _, text := range texts {
		outcomes[text] = isAcked
	}
	for size := 0; size < len(outcomes); {
		size = len(outcomes)
		for _, f := range c.sent.files {
			f.preserveOutcomes(outcomes)
		}
	}
	opts := c.Options
	for _, text := range slices.Sorted(maps.Keys(outcomes)) {
		list := &opts.Unacked
		if outcomes[text] {
			list = &opts.Acked
		}
		if !slices.Contains(*list, text) {
			*list = append(slices.Clip(*list), text)
		}
	}
	return opts
}

// preserveOutcomes adds the current outcome of each text that the flags for outcomes would change
// unintentionally. A value also matches a longer line, and --acked must list every successful status.
func (f *file) preserveOutcomes(outcomes map[string]bool) {
	hasAcked := slices.Contains(slices.Collect(maps.Values(outcomes)), true)
	for _, t := range f.classifiers {
		for _, st := range t.cache {
			if _, listed := outcomes[st.text]; listed {
				continue
			}
			isAcked := st.status == acked || st.status == assumedAcked || st.status == logged && !f.explicitAcks
			isSuccess := isAcked || st.status == logged && !st.empty
			if t.role == roleStatus && hasAcked && isSuccess {
				outcomes[st.text] = true
			}
			for text, outcome := range outcomes {
				if t.freeText && outcome != isAcked && strings.Contains(st.text, text) {
					outcomes[st.text] = isAcked
					break
				}
			}
		}
	}
}

func sameFlags(a, b Options) bool {
	return a.SentColumns == b.SentColumns && a.ReadColumns == b.ReadColumns &&
		slices.Equal(a.Acked, b.Acked) && slices.Equal(a.Unacked, b.Unacked)
}

// addedFlags returns the flags that turn the given options into the wanted ones. A repeated
// --acked or --unacked adds to its list, and a flag for one side overrides --columns.
func addedFlags(given, wanted Options) string {
	var words []string
	add := func(flag, value string) { words = append(words, flag, shellWord(value)) }
	if given.SentColumns+given.ReadColumns == "" && wanted.SentColumns == wanted.ReadColumns && wanted.SentColumns != "" {
		add("--columns", wanted.SentColumns)
		given.SentColumns, given.ReadColumns = wanted.SentColumns, wanted.ReadColumns
	}
	if wanted.SentColumns != given.SentColumns {
		add("--sent-columns", wanted.SentColumns)
	}
	if wanted.ReadColumns != given.ReadColumns {
		add("--read-columns", wanted.ReadColumns)
	}
	if added := wanted.Acked[len(given.Acked):]; len(added) > 0 {
		add("--acked", strings.Join(added, ","))
	}
	if added := wanted.Unacked[len(given.Unacked):]; len(added) > 0 {
		add("--unacked", strings.Join(added, ","))
	}
	return strings.Join(words, " ")
}

// shellWord quotes text from a file for a POSIX shell. Text with control characters is written as
// a call of printf, so that they cannot affect the terminal.
func shellWord(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsGraphic(r) }) {
		return text.ShellWord(s)
	}
	var format strings.Builder
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || strings.IndexByte(`%-\`, c) >= 0 {
			fmt.Fprintf(&format, `\%03o`, c)
		} else {
			format.WriteByte(c)
		}
	}
	return `"$(printf ` + text.ShellWord(format.String()) + `)"`
}
