package commitlog

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/assay-project/assay/internal/simulation/vfs"
	"github.com/assay-project/assay/internal/testing/trials"
)

// crashModel drives a log through crashes, and tracks which frames must survive and which may. Its
// operations return false if the simulated crash interrupted them.
type crashModel struct {
	t          require.TestingT
	disk       *vfs.Disk
	fs         *crashFS
	opts       Options
	log        *Log
	written    []string // all payloads that may be in the log, in order
	minDurable int      // the number of those payloads that must survive a crash
	epoch      uint32
	counter    int
	// proved is set once Prove(true) has succeeded. Every later recovery must report Proven,
	// because a crash preserves flushed frames.
	proved       bool
	skippedBytes int // total bytes that Open skipped because of a checkpoint
	// pendingReset is the expected content if an interrupted Reset took effect. It is nil if no
	// Reset was interrupted.
	pendingReset []string
	trimmedOpens int // the number of times that Open found a log start above 0
}

func newCrashModel(t require.TestingT, seed uint64, o Options) *crashModel {
	o.CheckedBytes = 1 // use checkpoints even for the shortest log
	return &crashModel{t: t, disk: newDisk(seed), opts: o, epoch: 1, written: []string{}}
}

// open recovers the log and checks it against the model. Afterward, the log holds exactly
// m.written. The next crash happens after crashAfter disk operations, or never if that is negative.
func (m *crashModel) open(crashAfter int) (ok bool) {
	m.fs = &crashFS{FS: m.disk, opsLeft: crashAfter}
	var got []string
	m.opts.Restore = func(state io.Reader) error { return json.NewDecoder(state).Decode(&got) }
	l, err := Open(m.fs, m.opts, func(f Frame) error {
		got = append(got, string(f.Payload))
		return nil
	})
	if err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	m.log = l
	if m.pendingReset != nil && len(got) > 0 && got[0] == m.pendingReset[0] {
		m.written, m.minDurable, m.proved = m.pendingReset, len(m.pendingReset), false
	}
	m.pendingReset = nil
	require.GreaterOrEqual(m.t, len(got), m.minDurable, "a durable frame is lost")
	require.LessOrEqual(m.t, len(got), len(m.written))
	require.Equal(m.t, m.written[:len(got)], append([]string{}, got...), "the log is not a prefix of the written frames")
	m.written, m.minDurable = m.written[:len(got):len(got)], len(got)
	require.Equal(m.t, l.End(), l.Flushed())
	require.EqualValues(m.t, len(got), l.Tail().Ordinal)
	m.skippedBytes += int(l.Recovery().Unchecked)
	require.NoError(m.t, l.Scrub(context.Background(), 1<<40))
	first := l.Start().Ordinal
	if first > 0 {
		m.trimmedOpens++
	}
	require.Equal(m.t, m.written[first:], append([]string{}, readAll(m.t, l)...))
	require.NotEqual(m.t, Disproven, l.Recovery().Proof)
	if m.proved {
		require.Equal(m.t, Proven, l.Recovery().Proof)
	}
	if err := l.Prove(true); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	m.proved = true
	return true
}

func (m *crashModel) append(count int) bool {
	m.epoch++
	for range count {
		m.counter++
		p := fmt.Sprintf("%d-%0*d", m.counter, m.counter*7%90+1, m.counter)
		m.written = append(m.written, p)
		if _, err := m.log.Append(m.epoch, 1, []byte(p)); err != nil {
			require.ErrorIs(m.t, err, errCrash)
			return false
		}
		if m.counter%7 == 0 { // leave an early roll pending for a few appends
			m.log.finishEarlyRoll()
		}
		flushed, err := m.log.BoundaryAt(m.log.Flushed())
		require.NoError(m.t, err)
		m.minDurable = max(m.minDurable, int(flushed.Ordinal))
	}
	return true
}

func (m *crashModel) flush() bool {
	if _, err := m.log.Flush(); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	m.minDurable = len(m.written)
	if m.counter%2 == 0 { // sync the proof file only after some flushes
		if err := m.log.Settle(); err != nil {
			require.ErrorIs(m.t, err, errCrash)
			return false
		}
	}
	return true
}

// payloadList is the state snapshot that tests use: the payloads of all frames so far.
type payloadList []string

func (p payloadList) WriteTo(w io.Writer) (int64, error) { return 0, json.NewEncoder(w).Encode(p) }

// checkpoint writes a checkpoint that covers all but the last omit frames.
func (m *crashModel) checkpoint(omit int) bool {
	if len(m.written) < omit {
		return true
	}
	at := m.log.Start()
	if int64(len(m.written)-omit) < at.Ordinal {
		return true
	}
	for at.Ordinal < int64(len(m.written)-omit) {
		f, err := readFrame(m.log, at.Position)
		require.NoError(m.t, err)
		at = at.after(f)
	}
	if err := m.log.Checkpoint(at, payloadList(m.written[:at.Ordinal])); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	m.minDurable = len(m.written)
	return true
}

// truncate keeps the first keep frames.
func (m *crashModel) truncate(keep int) bool {
	start := m.log.Start()
	at := start.Position
	keep = max(keep, int(start.Ordinal))
	for range keep - int(start.Ordinal) {
		f, err := readFrame(m.log, at)
		require.NoError(m.t, err)
		at = f.End
	}
	m.minDurable = min(m.minDurable, keep)
	if err := m.log.Truncate(at); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	if keep < len(m.written) {
		m.minDurable = keep
	}
	m.written = m.written[:keep:keep]
	return true
}

// trim removes the oldest closed segments, and retains up to keep of them.
func (m *crashModel) trim(keep int) bool {
	var closed []Closed
	m.log.Trimmable(func(c Closed) bool { closed = append(closed, c); return false })
	to := m.log.Trimmable(func(c Closed) bool { return c.End > closed[max(0, len(closed)-1-keep)].End })
	if to == m.log.Start() {
		return true
	}
	var before payloadList
	require.NoError(m.t, m.log.Before(to, func(state io.Reader) error { return json.NewDecoder(state).Decode(&before) }, func(f Frame) error {
		before = append(before, string(f.Payload))
		return nil
	}))
	require.Equal(m.t, m.written[:to.Ordinal], []string(before))
	if err := m.log.TrimHead(to, before); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	require.Equal(m.t, to, m.log.Start())
	_, err := readFrame(m.log, to.Position-1)
	require.ErrorIs(m.t, err, ErrPosition)
	return true
}

// reset resets the log to the end of an imaginary replica's log of count frames.
func (m *crashModel) reset(count int) bool {
	var other payloadList
	for i := range count {
		other = append(other, fmt.Sprintf("other %d of %d", i, m.counter))
	}
	m.counter++
	at := Boundary{Position: int64(100 * count), Ordinal: int64(count), Epoch: m.epoch, Chain: uint64(m.counter)}
	m.pendingReset = other
	if err := m.log.Reset(at, other); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	m.written, m.minDurable, m.pendingReset = other[:count:count], count, nil
	require.Equal(m.t, []Boundary{at, at}, []Boundary{m.log.Start(), m.log.Tail()})
	return true
}

// crash simulates a process crash or a power loss.
func (m *crashModel) crash(mode vfs.ImageMode) {
	m.disk, _ = m.disk.Image(mode)
}

// appendTruncateScript exercises rolls, flushes, checkpoints, truncations within and across
// segments, and appends that overwrite truncated ranges.
func appendTruncateScript(m *crashModel) {
	_ = m.append(5) && m.flush() && m.append(10) && m.truncate(4) && m.append(12) && m.flush() && m.append(3) && m.checkpoint(1) &&
		m.truncate(1) && m.append(2) && m.truncate(0) && m.append(6) && m.flush() && m.append(2) && m.checkpoint(0) && m.append(4)
}

// trimResetScript exercises the operations that move the log start.
func trimResetScript(m *crashModel) {
	_ = m.append(14) && m.trim(1) && m.append(5) && m.truncate(0) && m.append(9) && m.checkpoint(1) && m.trim(0) && m.flush() && m.append(1) &&
		m.reset(3) && m.append(9) && m.trim(0) && m.append(1) && m.flush() && m.reset(40) && m.append(3)
}

// The test crashes the script after each disk operation, in each crash mode, and then crashes
// recovery after each of its operations. The log must end up intact and writable.
func TestCrashAfterEveryOperation(t *testing.T) {
	crashAtEveryOperation(t, tinySegments, appendTruncateScript)
}

// The log survives a crash at every step of TrimHead and Reset.
func TestCrashDuringTrimAndReset(t *testing.T) {
	trials.Integration(t, "long sweep")
	crashAtEveryOperation(t, tinySegments, trimResetScript)
}

// The log survives a crash at every step when it rolls before the previous segment is durable.
func TestCrashDuringEarlyRoll(t *testing.T) {
	trials.Integration(t, "long sweep")
	crashAtEveryOperation(t, withEarlyRoll(tinySegments), appendTruncateScript)
	crashAtEveryOperation(t, withEarlyRoll(tinySegments), trimResetScript)
}

func crashAtEveryOperation(t *testing.T, o Options, script func(*crashModel)) {
	baseline := newCrashModel(t, 0, o)
	require.True(t, baseline.open(-1))
	script(baseline)
	total := baseline.fs.ops
	require.Greater(t, total, 60)
	cases, skippedBytes, trimmed, steps := 0, 0, 0, 9
	if o.spawn != nil { // two segments are repaired
		steps = 13
	}
	for k := 0; k <= total; k += trials.SizeDivisor() {
		for _, modes := range [][2]vfs.ImageMode{
			{vfs.PowerLoss, vfs.PowerLoss}, {vfs.KeepCache, vfs.PowerLoss}, {vfs.PowerLoss, vfs.KeepCache}, {vfs.KeepCache, vfs.KeepCache},
		} {
			for recoverySteps := range steps {
				m := newCrashModel(t, uint64(k*100+recoverySteps), o)
				if m.open(k) {
					script(m)
				}
				m.crash(modes[0])
				if m.open(recoverySteps) && m.append(2) {
					m.flush()
				}
				m.crash(modes[1])
				require.True(t, m.open(-1), "k=%d", k)
				require.True(t, m.append(8) && m.flush())
				m.crash(vfs.PowerLoss)
				require.True(t, m.open(-1))
				cases++
				skippedBytes += m.skippedBytes
				trimmed += m.trimmedOpens
			}
		}
	}
	require.Positive(t, skippedBytes, "no checkpoint was used")
	require.Equal(t, baseline.log.Start().Ordinal > 0, trimmed > 0)
	t.Logf("%d disk operations, %d crashes", total, cases)
}

// TestCrashModel checks crash recovery with random sequences of operations.
func TestCrashModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := Options{
			SegmentBytes:  int64(rapid.SampledFrom([]int{1, 200, 600, 1 << 20}).Draw(t, "segment")),
			IndexInterval: rapid.SampledFrom([]int{1, 150, 4096}).Draw(t, "index"),
			noEarlyRoll:   true,
		}
		if rapid.Bool().Draw(t, "early") {
			o = withEarlyRoll(o)
		}
		m := newCrashModel(t, rapid.Uint64().Draw(t, "seed"), o)
		for range rapid.IntRange(1, 5).Draw(t, "lives") {
			crashAfter := rapid.SampledFrom([]int{-1, -1, 0, 1, 2, 3, 5, 8, 13, 21, 34}).Draw(t, "crash after")
			alive := m.open(crashAfter)
			for range rapid.IntRange(0, 12).Draw(t, "steps") {
				if !alive {
					break
				}
				switch rapid.IntRange(0, 7).Draw(t, "step") {
				case 0, 1:
					alive = m.append(rapid.IntRange(1, 8).Draw(t, "frames"))
				case 2:
					alive = m.flush()
				case 3:
					alive = m.truncate(rapid.IntRange(0, len(m.written)).Draw(t, "keep"))
				case 4:
					alive = m.checkpoint(rapid.IntRange(0, 1).Draw(t, "last"))
				case 5, 6:
					alive = m.trim(rapid.IntRange(0, 2).Draw(t, "but"))
				case 7:
					alive = m.reset(rapid.IntRange(1, 50).Draw(t, "frames"))
				}
			}
			m.crash(rapid.SampledFrom([]vfs.ImageMode{vfs.KeepCache, vfs.PowerLoss, vfs.PowerLoss}).Draw(t, "mode"))
		}
		require.True(t, m.open(-1))
		require.NoError(t, m.log.Close())
	})
}

// TestPowerLossDropsUnflushedFrames proves that the crash tests above can fail: without a flush,
// frames do get lost, and tails do get torn.
func TestPowerLossDropsUnflushedFrames(t *testing.T) {
	lost, torn := 0, 0
	for seed := range uint64(100) {
		m := newCrashModel(t, seed, Options{})
		require.True(t, m.open(-1) && m.append(10))
		m.crash(vfs.PowerLoss)
		require.True(t, m.open(-1))
		if len(m.written) < 10 {
			lost++
		}
		if m.log.Recovery().TruncatedBytes > 0 {
			torn++
		}
	}
	t.Logf("of 100 power losses %d lost frames, %d left a torn tail", lost, torn)
	require.Greater(t, lost, 80)
	require.Greater(t, torn, 30)
}

// TestFollowerCrash checks that a log written by AppendRaw remains a prefix of the leader's log,
// and keeps its flushed frames, across power losses.
func TestFollowerCrash(t *testing.T) {
	leader := mustOpen(t, newDisk(1), Options{})
	mustAppend(t, leader, 1, payloads(0, 40)...)
	for seed := range uint64(150) {
		d := newDisk(seed)
		flushedEnd := int64(0)
		for restarts := range 4 {
			l, got := openAndCollect(t, d, tinySegments)
			require.Equal(t, append([]string{}, payloads(0, len(got))...), append([]string{}, got...))
			require.GreaterOrEqual(t, l.End(), flushedEnd)
			chain, err := leader.ChainAt(l.End())
			require.NoError(t, err)
			require.Equal(t, chain, l.Tail().Chain)
			for i := range 3 {
				raw, _, err := leader.ReadRaw(l.End(), leader.End(), 300)
				require.NoError(t, err)
				_, err = l.AppendRaw(raw, nil)
				require.NoError(t, err)
				if i < restarts {
					mustFlush(t, l)
				}
			}
			flushedEnd = l.Flushed()
			d, _ = d.Image(vfs.PowerLoss)
		}
	}
}
