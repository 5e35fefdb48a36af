// Package userlog compares an application's producer log with its consumer log. It finds
// messages that were lost, duplicated, reordered or never sent.
//
// It reports an anomaly only if the files prove it. An unacknowledged send is indeterminate,
// and a message after the last one consumed counts as not yet read. docs/logs.md has the
// rules.
//
// The work has three steps, each over sorted records, so memory is bounded. Lines are sorted by id,
// which brings the sends and reads of a message together (match.go). Reads are sorted by their
// position in the file, to check their order (order.go). Findings are sorted into ranges
// (findings.go). If the input contradicts a guess about its format, columns or words, the steps
// are repeated with another interpretation (verify.go). If two readings remain that disagree about
// what was lost, the user is asked to choose (question.go).
package userlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/text/encoding"

	"github.com/assay-project/assay/cli/internal/userlog/internal/extsort"
	"github.com/assay-project/assay/cli/internal/userlog/internal/timestamp"
)

// Stdin is the path that stands for standard input.
const Stdin = "-"

// defaultMemory is the memory budget of each of the five main sorters, in bytes. A million lines
// fit.
const defaultMemory = 96 << 20

// Options configures Check. Only Sent and Read are required. Errors refer to options by their
// `assay check` flags.
type Options struct {
	// Sent and Read are the paths or glob patterns of the producer and consumer logs. A file that
	// is in both lists must mark each line as a send or a read.
	Sent, Read []string
	Events     string    // path of a file that lists incidents with their times
	Stdin      io.Reader // the input for the path "-"

	// Encoding is the encoding of files without a byte order mark; nil means UTF-8. SentEncoding and
	// ReadEncoding override it for one side.
	Encoding, SentEncoding, ReadEncoding encoding.Encoding

	// SentColumns and ReadColumns override column detection. The value is a list of assignments
	// ("id=order,time=3"), the roles in column order ("partition,offset,id"), or a `kcat -f`
	// format.
	SentColumns, ReadColumns string
	Acked                    []string // if set, the only statuses that mean acknowledged
	Unacked                  []string // statuses, or parts of a line, that mean not acknowledged
	Zone                     string   // for timestamps without a time zone; "" means local time
	Dates                    string   // "dmy" or "mdy", for dates like 01/02/2026

	ReadToEnd bool     // the consumers had caught up, so unread messages are lost
	Allow     []string // kinds and causes that the system's guarantees allow

	Progress *Progress // optional

	memory int // overrides defaultMemory in tests
}

// Progress holds counters that Check updates. They may be read concurrently.
type Progress struct {
	Read   atomic.Int64 // lines parsed
	Judged atomic.Int64 // lines checked
}

// checkPass holds the state of one complete comparison of the two sides: the producer logs (sent)
// and the consumer logs (read). It uses one interpretation, which is a set of guesses about their
// format. Its frontiers record how far each consumer group has read.
type checkPass struct {
	Options
	interpretation
	evidence
	inputs     *inputs
	ctx        context.Context
	timeParser timestamp.Parser // the initial state of each file's timestamp parser
	sent       *side
	read       *side
	result     *Result

	matchByOffset    bool // the id is the partition and the offset
	matchByTopic     bool // the sides have topics in common, so a topic is a part of a message's identity
	groups           []*group
	frontiers        map[frontierKey]*frontier
	consumed         map[string]bool         // topics that some group has read
	keyFrontiers     map[uint64]*keyFrontier // by a hash of group, producer and key
	keysRepeat       bool                    // a key has several messages on average
	slowestFrontiers map[slowestKey]*frontier
	maxLag           int64 // the farthest that a read without partition or key fell behind the send order
	offsetAgreement  int64 // messages with equal offsets on both sides, minus those with different ones

	zoned                 bool    // some log has timestamps with a time zone
	timelineStart         int64   // ns; 0 if the timeline counts lines
	timelineSpan          float64 // in ns or lines
	unpartitionedReads    int64   // first reads with neither a partition nor a key
	unpartitionedReorders int64   // reordered reads with neither a partition nor a key

	lanes, unread, findings *extsort.Sorter
	ignored                 *extsort.Sorter // skipped producer log lines, keyed by id hash and line template
	scratch                 []byte
}

// Check reads the logs and compares them. An error names the file, the line and the remedy. Beyond
// a million lines, it needs a temporary file of about 100 bytes per line.
func Check(ctx context.Context, opts Options) (*Result, error) {
	opts.memory, opts.Progress = cmp.Or(opts.memory, defaultMemory), cmp.Or(opts.Progress, new(Progress))
	in := &inputs{stdin: opts.Stdin, pipes: make(map[string]*spool)}
	defer in.close()
	return checkOrAsk(ctx, opts, in)
}

// runPass checks the input under one interpretation. After an error, the returned pass is
// incomplete.
func runPass(ctx context.Context, opts Options, in *inputs, interp interpretation) (*checkPass, error) {
	c := &checkPass{
		Options:        opts,
		interpretation: interp,
		inputs:         in,
		ctx:            ctx,
		result:         newResult(),
		frontiers:      make(map[frontierKey]*frontier),
	}
	c.consumed, c.keyFrontiers, c.slowestFrontiers = make(map[string]bool), make(map[uint64]*keyFrontier), make(map[slowestKey]*frontier)
	if err := c.configure(); err != nil {
		return c, err
	}
	c.lanes, c.unread, c.findings = extsort.New(c.memory), extsort.New(c.memory), extsort.New(c.memory)
	c.ignored = extsort.New(c.memory/8 + 1)
	sorters := []*extsort.Sorter{c.ignored, c.sent.byID, c.read.byID, c.lanes, c.unread, c.findings}
	defer func() {
		c.sent.close()
		c.read.close()
		for _, s := range sorters {
			s.Close()
		}
	}()
	for _, step := range []func() error{c.readAll, c.readEvents, c.match, c.checkOrder, c.classifyUnread, c.collectFindings} {
		err := step()
		for _, s := range sorters {
			err = cmp.Or(s.Err(), err)
		}
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return c, err
		}
	}
	return c, nil
}

// configure validates the options and creates the two sides.
func (c *checkPass) configure() (err error) {
	if len(c.Sent) == 0 || len(c.Read) == 0 {
		return errors.New("--sent and --read are both required (if one file has both, pass it twice)")
	}
	for _, name := range c.Allow {
		if all := append(kindNames(), string(ByConsumer), string(ByProducer)); !slices.Contains(all, name) {
			return fmt.Errorf("--allow %q (want %s)", name, strings.Join(all, ", "))
		}
	}
	order, ok := map[string]timestamp.DateOrder{
		"": timestamp.Undecided, "dmy": timestamp.DayFirst, "mdy": timestamp.MonthFirst,
	}[c.Dates]
	if !ok {
		return fmt.Errorf("--dates %q (want dmy or mdy)", c.Dates)
	}
	c.timeParser = timestamp.Parser{Order: order, DefaultDate: time.Now()}
	if c.Zone != "" {
		if c.timeParser.Zone, err = timestamp.ParseZone(c.Zone); err != nil {
			return fmt.Errorf("--zone: %w", err)
		}
	}
	if c.sent, err = c.newSide("sent", c.Sent, c.SentColumns, c.SentEncoding); err != nil {
		return err
	}
	c.read, err = c.newSide("read", c.Read, c.ReadColumns, c.ReadEncoding)
	return err
}

// progressInterval is the number of lines between progress updates, and between checks for
// cancellation.
const progressInterval = 1 << 14

// isCanceled reports whether the context is done. It checks only if n is a multiple of
// progressInterval.
func (c *checkPass) isCanceled(n int64) bool { return n%progressInterval == 0 && c.ctx.Err() != nil }

func (c *checkPass) addNote(format string, args ...any) {
	c.result.Notes = append(c.result.Notes, fmt.Sprintf(format, args...))
}
