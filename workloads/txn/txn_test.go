package txn

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/checker"
	"github.com/assay-project/assay/checker/txn"
	"github.com/assay-project/assay/harness"
	"github.com/assay-project/assay/histories"
)

// model is a cluster with one partition, and optionally a bug. The partition is assigned to the first
// member that joins after its owner has been silent for a second.
type model struct {
	bug     string
	initErr error
	session time.Duration // the session timeout; 0 means one second
	trims   bool          // the workload calls DeleteRecords
	// beforeRead may clean or damage the log.
	beforeRead func(log []modelRecord)

	mu                 sync.Mutex // guards the rest
	log                []modelRecord
	start              int64
	epochs             map[string]int64
	open               map[string]*modelTxn
	offset, generation int64
	lastHeartbeat      time.Time
}

type modelRecord struct {
	value int64 // 0 if the record was removed
	txn   *modelTxn
}

type modelTxn struct {
	open, aborted bool
	offset        int64
	deadline      time.Time
}

func newModel(bug string) *model {
	return &model{bug: bug, epochs: make(map[string]int64), open: make(map[string]*modelTxn)}
}

func (*model) Nodes() []harness.NodeID                             { return []harness.NodeID{"n1"} }
func (*model) Start(context.Context) error                         { return nil }
func (*model) Stop(context.Context) error                          { return nil }
func (*model) Close() error                                        { return nil }
func (c *model) Open(context.Context, int) (harness.Client, error) { return c, nil }

func (c *model) endTxn(id string, commit bool) {
	if t := c.open[id]; t != nil {
		t.open, t.aborted = false, !commit
		if commit {
			c.offset = cmp.Or(t.offset, c.offset)
		}
	}
	delete(c.open, id)
}

func (c *model) Invoke(_ context.Context, op histories.Op) (_ histories.Op, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pending := false
	for id, t := range c.open {
		pending = pending || t.offset > 0
		if time.Now().After(t.deadline) {
			c.endTxn(id, c.bug == "commits at the timeout")
			c.epochs[id]++
		}
	}
	switch m := op.Member; {
	case op.F == histories.Poll || op.F == histories.Final:
		c.read(&op)
	case op.F == histories.Trim:
		c.start = max(c.start, op.From)
		if c.bug == "deletes too much" {
			c.start += 3
		}
		op.Start = c.start
	case c.generation > 2 && c.bug == "stops accepting "+op.F, // after some progress
		op.F == histories.Committed && pending && c.bug != "ignores RequireStable",
		op.F == histories.Join && time.Since(c.lastHeartbeat) < cmp.Or(c.session, time.Second):
		err = harness.ErrNotApplied
	case op.F == histories.Committed:
		op.Offset = c.offset
	case op.F == histories.Join:
		c.generation++
		c.lastHeartbeat, m.Generation, m.Parts = time.Now(), c.generation, []int32{0}
	case m != nil && m.Generation != c.generation && (op.F != histories.Commit || c.bug != "does not fence members"):
		m.Told, err = histories.ToldFenced, harness.ErrNotApplied
	case op.F == histories.Leave: // ignored, so the session has to expire
	case op.F == histories.Heartbeat:
		c.lastHeartbeat = time.Now()
	case op.Transactor != nil:
		err = c.transact(&op)
	default:
		c.write(&op, &modelTxn{})
	}
	return op, err
}

func (c *model) transact(op *histories.Op) error {
	switch p := op.Transactor; {
	case op.F == histories.InitTxn:
		if c.bug == "forgets open transactions" {
			delete(c.open, p.ID)
		}
		c.endTxn(p.ID, false)
		c.epochs[p.ID]++
		p.Epoch, p.Protocol = c.epochs[p.ID], histories.TxnProtocolV1
		return c.initErr
	case p.Epoch != c.epochs[p.ID] && c.bug != "does not fence producers":
		return harness.ErrNotApplied
	case op.F == histories.CommitTxn || op.F == histories.AbortTxn:
		c.endTxn(p.ID, op.F == histories.CommitTxn)
	case op.F == histories.Commit && op.Bytes > 4096:
		if c.bug == "applies rejected offsets" {
			c.offset = op.Offset
		}
		return harness.ErrNotApplied
	default:
		deadline := time.Now().Add(time.Duration(p.Timeout) * time.Millisecond)
		c.open[p.ID] = cmp.Or(c.open[p.ID], &modelTxn{open: true, deadline: deadline})
		c.write(op, c.open[p.ID])
	}
	return nil
}

func (c *model) write(op *histories.Op, t *modelTxn) {
	if op.F == histories.Commit {
		t.offset = op.Offset
		return
	}
	op.StoredAt(int64(len(c.log)))
	for _, v := range op.Sent() {
		c.log = append(c.log, modelRecord{v, t})
	}
}

func (c *model) read(op *histories.Op) {
	if c.beforeRead != nil {
		c.beforeRead(c.log)
	}
	if op.From < c.start {
		op.Start = c.start
	}
	op.HW = int64(len(c.log))
	op.LSO = op.HW
	first := slices.IndexFunc(c.log, func(r modelRecord) bool { return r.txn.open })
	if first >= 0 && op.ReadCommitted && c.bug != "has no LSO" {
		op.LSO = int64(first)
	}
	for op.Next = max(op.From, c.start); op.Next < op.LSO; op.Next++ {
		if r := c.log[op.Next]; r.value != 0 && (!r.txn.aborted || !op.ReadCommitted) {
			op.Msgs = append(op.Msgs, histories.Message{Offset: op.Next, Value: r.value})
		}
	}
}

func runOn(t *testing.T, c *model, windows ...harness.Window) (h histories.History) {
	synctest.Test(t, func(t *testing.T) {
		w, err := New(map[string]string{
			optPartitions: "1", optProducers: "1", optSession: "1000", optTimeout: "500", optChurn: "2s",
			optTrims: strconv.FormatBool(c.trims),
		}, false)
		require.NoError(t, err)
		start := time.Now()
		rec := histories.NewRecorder(io.Discard, func() time.Duration { return time.Since(start) }).Keep()
		_, err = harness.Run(t.Context(), harness.Test{
			Seed: 1, Cluster: c, Workload: w, Recorder: rec, Time: 2 * time.Minute, Rate: 20, Clients: 2, Windows: windows,
		})
		require.NoError(t, err)
		h = rec.History()
	})
	return h
}

func TestWorkloadExposesBugs(t *testing.T) {
	check := func(bug string) checker.Result {
		return txn.New(txn.Config{}).Check(t.Context(), runOn(t, newModel(bug)))
	}
	correct := check("")
	require.Equal(t, checker.Valid, correct.Verdict, "%+v", correct)
	for bug, want := range map[string]checker.Class{
		"commits at the timeout":    checker.AbortedRead,
		"applies rejected offsets":  checker.PhantomOffset,
		"has no LSO":                checker.PrecommittedRead,
		"does not fence producers":  checker.FencedCommit,
		"does not fence members":    checker.DuplicateProcessing,
		"ignores RequireStable":     checker.DuplicateProcessing,
		"forgets open transactions": checker.HangingTransaction,
		"stops accepting join":      checker.StuckGroup,
		"stops accepting commit":    checker.StuckGroup,
	} {
		t.Run(bug, func(t *testing.T) { require.Positive(t, check(bug).Figures[string(want)]) })
	}
}

func TestProbeOutlastsTheBrokersSessionTimeout(t *testing.T) {
	c := newModel("")
	c.session = time.Minute
	r := txn.New(txn.Config{}).Check(t.Context(), runOn(t, c))
	require.Equal(t, checker.Valid, r.Verdict, "%+v", r)
}

func TestLoadWindowPreservesStepTimes(t *testing.T) {
	c := &schedule{txnRun: &txnRun{}, period: 10, phase: 3, at: -1}
	due := func(now time.Duration) []time.Duration {
		at, wait := c.nextStepTime(now)
		return []time.Duration{at, wait}
	}
	require.Equal(t, []time.Duration{3, 3}, due(0))
	require.Equal(t, []time.Duration{113, 8}, due(105))
	c.Windows = []harness.Window{{At: 50, For: 10, Sooner: 200}, {At: 5, For: 10, Sooner: 100}}
	require.Equal(t, []time.Duration{113, 13}, due(0))
	c.at = 113
	require.Equal(t, []time.Duration{253, 40}, due(13))

	for _, op := range runOn(t, newModel(""), harness.Window{At: time.Minute, For: 5 * time.Second}) {
		if op.Txn > 0 && op.Transactor != nil && op.Transactor.ID != probeID {
			require.GreaterOrEqual(t, time.Duration(op.Time), time.Minute)
		}
	}
}

func TestSetupExplainsRejections(t *testing.T) {
	coded := func(code histories.Code) error { return harness.WithCode(errors.New("rejected"), code) }
	for want, initErr := range map[string]error{
		"does not support transactions":              harness.ErrUnsupported,
		"Write ACL":                                  coded("TRANSACTIONAL_ID_AUTHORIZATION_FAILED"),
		"transaction.max.timeout.ms":                 coded("INVALID_TRANSACTION_TIMEOUT"),
		"transaction.state.log.replication.factor":   coded("COORDINATOR_NOT_AVAILABLE"),
		"needs a cluster with transaction.version=2": nil,
	} {
		w, err := New(map[string]string{optTxnProtocol: "v2"}, false)
		require.NoError(t, err)
		c := newModel("")
		c.initErr = initErr
		require.ErrorContains(t, w.Setup(t.Context(), c), want)
	}
}

func TestBadOptions(t *testing.T) {
	for name, value := range map[string]string{
		optAborts: "100", optMembers: "some", optProducers: "0", optChurn: "-1s", optTimeout: "4s", optTxnProtocol: "v2",
	} {
		_, err := New(map[string]string{name: value, "transaction.version": "1"}, false)
		require.ErrorContains(t, err, "option "+name)
	}
}

func TestGroupThatNeverWorkedIsInconclusive(t *testing.T) {
	check := func(ops ...histories.Op) checker.Result {
		return groupEvidence{}.Check(t.Context(), histories.History(ops))
	}
	join := histories.Op{Type: histories.Fail, F: histories.Join, Member: &histories.Member{}, Err: "INVALID_SESSION_TIMEOUT"}
	process := histories.Op{Type: histories.OK, F: histories.Process, Member: join.Member, Txn: 1}
	offset := histories.Op{Type: histories.OK, F: histories.Commit, Member: join.Member, Txn: 1}
	commit := histories.Op{Type: histories.OK, F: histories.CommitTxn, Txn: 1}
	require.Equal(t, checker.Unknown, check(join).Verdict)
	require.Contains(t, check(join).Reason, join.Err)
	require.Equal(t, checker.Valid, check(join, process, offset, commit).Verdict)
	require.Equal(t, checker.Unknown, check(join, offset, commit).Verdict, "the probe processes no input")
	commit.Type, commit.Err = histories.Fail, "INVALID_TXN_STATE"
	require.Contains(t, check(join, process, offset, commit).Reason, commit.Err)
	require.Equal(t, checker.Valid, check(histories.Op{F: histories.Send}).Verdict)
}
