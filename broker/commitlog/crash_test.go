package commitlog

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/assay-project/assay/internal/trials"
	"github.com/assay-project/assay/internal/vfs"
)

// machine drives one log through crashes beside a model of what must and what may be found.
type machine struct {
	t     require.TestingT
	disk  *vfs.Disk
	fs    *crashFS
	opts  Options
	log   *Log
	all   []string // everything that may be in the log, in order
	floor int      // how many of them must be
	epoch uint32
	n     int
	// proved says that the log has recorded once that it is complete. From then on no crash may
	// shake that, since every crash leaves what was flushed.
	proved  bool
	trusted int // bytes that no Open has read, in sum
	// anew is what the log has when it was begun anew, which may have happened; nil: it was not
	// tried.
	anew    []string
	trimmed int // logs that were opened without their first frames
}

func newMachine(t require.TestingT, seed uint64, o Options) *machine {
	o.CheckedBytes = 1 // a checkpoint counts for the shortest log
	return &machine{t: t, disk: newDisk(seed), opts: o, epoch: 1, all: []string{}}
}

// open recovers and compares; after that the log holds exactly m.all. ok is false if the machine
// crashed meanwhile.
func (m *machine) open(crashAfter int) (ok bool) {
	m.fs = &crashFS{FS: m.disk, left: crashAfter}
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
	if m.anew != nil && len(got) > 0 && got[0] == m.anew[0] {
		m.all, m.floor, m.proved = m.anew, len(m.anew), false
	}
	m.anew = nil
	require.GreaterOrEqual(m.t, len(got), m.floor, "a durable frame is lost")
	require.LessOrEqual(m.t, len(got), len(m.all))
	require.Equal(m.t, m.all[:len(got)], append([]string{}, got...), "the log is no prefix of what was written")
	m.all, m.floor = m.all[:len(got):len(got)], len(got)
	require.Equal(m.t, l.End(), l.Flushed())
	require.EqualValues(m.t, len(got), l.Tail().Ordinal)
	m.trusted += int(l.Recovery().Unchecked)
	require.NoError(m.t, l.Scrub(context.Background(), 1<<40))
	first := l.Start().Ordinal
	if first > 0 {
		m.trimmed++
	}
	require.Equal(m.t, m.all[first:], append([]string{}, readAll(m.t, l)...))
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

func (m *machine) append(count int) bool {
	m.epoch++
	for range count {
		m.n++
		p := fmt.Sprintf("%d-%0*d", m.n, m.n*7%90+1, m.n)
		m.all = append(m.all, p)
		if _, err := m.log.Append(m.epoch, 1, []byte(p)); err != nil {
			require.ErrorIs(m.t, err, errCrash)
			return false
		}
		if m.n%7 == 0 { // an early segment stays so for a while
			m.log.catchUp()
		}
		flushed, err := m.log.BoundaryAt(m.log.Flushed())
		require.NoError(m.t, err)
		m.floor = max(m.floor, int(flushed.Ordinal))
	}
	return true
}

func (m *machine) flush() bool {
	if _, err := m.log.Flush(); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	m.floor = len(m.all)
	if m.n%2 == 0 { // what is recorded of it becomes durable now, or later, or not at all
		if err := m.log.Settle(); err != nil {
			require.ErrorIs(m.t, err, errCrash)
			return false
		}
	}
	return true
}

// payloadList is the state that the frames of a log give.
type payloadList []string

func (p payloadList) WriteTo(w io.Writer) (int64, error) { return 0, json.NewEncoder(w).Encode(p) }

// checkpoint makes one of the whole log, or of all but the last frame.
func (m *machine) checkpoint(last int) bool {
	if len(m.all) < last {
		return true
	}
	at := m.log.Start()
	if int64(len(m.all)-last) < at.Ordinal {
		return true
	}
	for at.Ordinal < int64(len(m.all)-last) {
		f, err := readFrame(m.log, at.Position)
		require.NoError(m.t, err)
		at = at.after(f)
	}
	if err := m.log.Checkpoint(at, payloadList(m.all[:at.Ordinal])); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	m.floor = len(m.all)
	return true
}

// truncate keeps the first keep frames.
func (m *machine) truncate(keep int) bool {
	start := m.log.Start()
	at := start.Position
	keep = max(keep, int(start.Ordinal))
	for range keep - int(start.Ordinal) {
		f, err := readFrame(m.log, at)
		require.NoError(m.t, err)
		at = f.End
	}
	m.floor = min(m.floor, keep)
	if err := m.log.Truncate(at); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	if keep < len(m.all) {
		m.floor = keep
	}
	m.all = m.all[:keep:keep]
	return true
}

// trim removes all closed segments from the start but some.
func (m *machine) trim(but int) bool {
	var closed []Closed
	m.log.Trimmable(func(c Closed) bool { closed = append(closed, c); return false })
	to := m.log.Trimmable(func(c Closed) bool { return c.End > closed[max(0, len(closed)-1-but)].End })
	if to == m.log.Start() {
		return true
	}
	var before payloadList
	require.NoError(m.t, m.log.Before(to, func(state io.Reader) error { return json.NewDecoder(state).Decode(&before) }, func(f Frame) error {
		before = append(before, string(f.Payload))
		return nil
	}))
	require.Equal(m.t, m.all[:to.Ordinal], []string(before))
	if err := m.log.TrimHead(to, before); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	require.Equal(m.t, to, m.log.Start())
	_, err := readFrame(m.log, to.Position-1)
	require.ErrorIs(m.t, err, ErrPosition)
	return true
}

// reset begins the log anew at a place of another one, which has count frames before it.
func (m *machine) reset(count int) bool {
	var other payloadList
	for i := range count {
		other = append(other, fmt.Sprintf("other %d of %d", i, m.n))
	}
	m.n++
	at := Boundary{Position: int64(100 * count), Ordinal: int64(count), Epoch: m.epoch, Chain: uint64(m.n)}
	m.anew = other
	if err := m.log.Reset(at, other); err != nil {
		require.ErrorIs(m.t, err, errCrash)
		return false
	}
	m.all, m.floor, m.anew = other[:count:count], count, nil
	require.Equal(m.t, []Boundary{at, at}, []Boundary{m.log.Start(), m.log.Tail()})
	return true
}

// crash ends the process, or the power.
func (m *machine) crash(mode vfs.ImageMode) {
	m.disk, _ = m.disk.Image(mode)
}

// script is a life with everything that touches files: rolls, flushes, truncations in and across
// segments, and appends over the places that were cut.
func script(m *machine) {
	_ = m.append(5) && m.flush() && m.append(10) && m.truncate(4) && m.append(12) && m.flush() && m.append(3) && m.checkpoint(1) &&
		m.truncate(1) && m.append(2) && m.truncate(0) && m.append(6) && m.flush() && m.append(2) && m.checkpoint(0) && m.append(4)
}

// headScript is one in which the log's start moves.
func headScript(m *machine) {
	_ = m.append(14) && m.trim(1) && m.append(5) && m.truncate(0) && m.append(9) && m.checkpoint(1) && m.trim(0) && m.flush() && m.append(1) &&
		m.reset(3) && m.append(9) && m.trim(0) && m.append(1) && m.flush() && m.reset(40) && m.append(3)
}

// TestCrashAfterEveryOperation stops the script after each of its disk operations, in each kind of
// crash, then stops the recovery after each of its operations, and then demands a whole log that
// can go on.
func TestCrashAfterEveryOperation(t *testing.T) { crashEverywhere(t, tinySegments, script) }

// The same while the log loses its start, or is begun anew.
func TestCrashAtTheStart(t *testing.T) {
	trials.Integration(t, "long sweep")
	crashEverywhere(t, tinySegments, headScript)
}

// The same while segments begin before the previous ones are durable.
func TestCrashWithEarlySegments(t *testing.T) {
	trials.Integration(t, "long sweep")
	crashEverywhere(t, alwaysEarly(tinySegments), script)
	crashEverywhere(t, alwaysEarly(tinySegments), headScript)
}

func crashEverywhere(t *testing.T, o Options, script func(*machine)) {
	whole := newMachine(t, 0, o)
	require.True(t, whole.open(-1))
	script(whole)
	total := whole.fs.ops
	require.Greater(t, total, 60)
	cases, trusted, trimmed, steps := 0, 0, 0, 9
	if o.background != nil { // two segments are repaired
		steps = 13
	}
	for k := 0; k <= total; k += trials.Fewer() {
		for _, modes := range [][2]vfs.ImageMode{
			{vfs.PowerLoss, vfs.PowerLoss}, {vfs.KeepCache, vfs.PowerLoss}, {vfs.PowerLoss, vfs.KeepCache}, {vfs.KeepCache, vfs.KeepCache},
		} {
			for recoverySteps := range steps {
				m := newMachine(t, uint64(k*100+recoverySteps), o)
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
				trusted += m.trusted
				trimmed += m.trimmed
			}
		}
	}
	require.Positive(t, trusted, "no checkpoint was used")
	require.Equal(t, whole.log.Start().Ordinal > 0, trimmed > 0)
	t.Logf("%d disk operations, %d crashes", total, cases)
}

// TestCrashModel is the same with random scripts.
func TestCrashModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := Options{
			SegmentBytes:  int64(rapid.SampledFrom([]int{1, 200, 600, 1 << 20}).Draw(t, "segment")),
			IndexInterval: rapid.SampledFrom([]int{1, 150, 4096}).Draw(t, "index"),
			neverEarly:    true,
		}
		if rapid.Bool().Draw(t, "early") {
			o = alwaysEarly(o)
		}
		m := newMachine(t, rapid.Uint64().Draw(t, "seed"), o)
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
					alive = m.truncate(rapid.IntRange(0, len(m.all)).Draw(t, "keep"))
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

// TestPowerLossTakesWhatNobodyFlushed proves that the crash tests above can fail: without a flush,
// frames do get lost, and tails do get torn.
func TestPowerLossTakesWhatNobodyFlushed(t *testing.T) {
	lost, torn := 0, 0
	for seed := range uint64(100) {
		m := newMachine(t, seed, Options{})
		require.True(t, m.open(-1) && m.append(10))
		m.crash(vfs.PowerLoss)
		require.True(t, m.open(-1))
		if len(m.all) < 10 {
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

// TestFollowerCrash is the same for a log that is filled by AppendRaw.
func TestFollowerCrash(t *testing.T) {
	leader := mustOpen(t, newDisk(1), Options{})
	mustAppend(t, leader, 1, payloads(0, 40)...)
	for seed := range uint64(150) {
		d := newDisk(seed)
		floor := int64(0)
		for life := range 4 {
			l, got := contents(t, d, tinySegments)
			require.Equal(t, append([]string{}, payloads(0, len(got))...), append([]string{}, got...))
			require.GreaterOrEqual(t, l.End(), floor)
			chain, err := leader.ChainAt(l.End())
			require.NoError(t, err)
			require.Equal(t, chain, l.Chain())
			for i := range 3 {
				raw, _, err := leader.ReadRaw(l.End(), leader.End(), 300)
				require.NoError(t, err)
				_, err = l.AppendRaw(raw, nil)
				require.NoError(t, err)
				if i < life {
					mustFlush(t, l)
				}
			}
			floor = l.Flushed()
			d, _ = d.Image(vfs.PowerLoss)
		}
	}
}
