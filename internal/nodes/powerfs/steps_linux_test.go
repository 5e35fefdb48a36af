package powerfs

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/records/disktrace"
)

func TestDiskStopsAtAStep(t *testing.T) {
	record := strings.Repeat("x", 3*sectorSize)
	kill := func(d *Disk) { d.Killed() }
	resume := func(d *Disk) { d.SetFaults(Faults{}) }
	for name, c := range map[string]struct {
		op             disktrace.Op
		isPreparation  bool
		release        func(*Disk) // nil if nothing blocks
		err            error
		visible, saved string
	}{
		"a kill drops the blocked write": {op: disktrace.OpTruncate, release: kill, err: syscall.EINTR, visible: "", saved: "old"},
		"a torn write keeps its start":   {op: disktrace.OpTear, release: kill, err: syscall.EINTR, visible: record[:sectorSize], saved: record[:sectorSize]},
		"a resumed write is complete":    {op: disktrace.OpTear, release: resume, visible: record, saved: record[:sectorSize]},
		"another step stops nothing":     {op: disktrace.OpDelete, visible: record, saved: "old"},
		"a preparation has no steps":     {op: disktrace.OpTruncate, isPreparation: true, visible: record, saved: "old"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := openWithoutTicker(t, t.TempDir(), Options{})
				defer d.closeFiles()
				require.NoError(t, d.Put("log-1", []byte("old")))
				d.SetFaults(Faults{StopAt: disktrace.Step{Op: c.op, Path: "log-N"}})
				d.BeginProgram(!c.isPreparation)
				n, done := d.root.child("log-1"), make(chan error, 1)
				go func() {
					d.mu.Lock()
					defer d.mu.Unlock()
					_ = d.step(n.stepOf(disktrace.OpTruncate), func() error { return d.truncate(n, 0) })
					done <- d.writeInSteps(n, []byte(record), 0)
				}()
				synctest.Wait()
				if c.release != nil {
					require.Empty(t, done)
					require.Equal(t, Stop{After: n.stepOf(c.op), Before: n.stepOf(disktrace.OpWrite)}, d.stop)
					c.release(d)
				}
				require.Equal(t, c.err, <-done)
				require.Equal(t, c.visible, contents(t, d)["log-1"])
				require.Equal(t, c.saved, contentsAfterPowerLoss(t, d, loseAllSeed)["log-1"])
			})
		})
	}
}

func TestDeletionOvertakesARenameOnlyIfAPOSIXDiskLosesPowerThere(t *testing.T) {
	for _, c := range []struct {
		isPOSIX, restartsFirst bool
		want                   []string
	}{
		{want: []string{"log-1", "snap.tmp"}},
		{isPOSIX: true, want: []string{"snap.tmp"}},
		{isPOSIX: true, restartsFirst: true, want: []string{"log-1", "snap.tmp"}},
	} {
		d := openWithoutTicker(t, t.TempDir(), Options{POSIX: c.isPOSIX})
		require.NoError(t, errors.Join(d.Put("log-1", []byte("log")), d.Put("snap.tmp", []byte("state"))))
		d.SetFaults(Faults{StopAt: disktrace.Step{Op: disktrace.OpDelete, Path: "log-N"}})
		d.BeginProgram(true)
		d.mu.Lock()
		err := errors.Join(
			d.changeEntry(disktrace.OpRename, d.root, "snap.tmp", func() error { return d.rename(d.root, "snap.tmp", d.root, "snap", 0) }),
			d.changeEntry(disktrace.OpDelete, d.root, "log-1", func() error { return d.remove(d.root, "log-1") }))
		d.mu.Unlock()
		require.NoError(t, err)
		d.Killed()
		if c.restartsFirst {
			d.BeginProgram(true)
		}
		require.Equal(t, c.want, slices.Sorted(maps.Keys(contentsAfterPowerLoss(t, d, loseAllSeed))))
		d.closeFiles()
	}
}

func TestTornWriteKeepsSomeSectors(t *testing.T) {
	sectors := func(letters string) (s string) {
		for _, letter := range strings.ReplaceAll(letters, "0", "\x00") {
			s += strings.Repeat(string(letter), sectorSize)
		}
		return s
	}
	for name, c := range map[string]struct {
		op                 disktrace.Op
		isPOSIX            bool
		old, written, want string // a letter for each sector; want is empty if the write cannot tear so
	}{
		"the first":                 {op: disktrace.OpTear, old: "oooooo", written: "abcdef", want: "abcooo"},
		"the last":                  {op: disktrace.OpTearStart, old: "oooooo", written: "abcdef", want: "ooodef"},
		"all but the middle":        {op: disktrace.OpTearMiddle, old: "oooooo", written: "abcdef", want: "abooef"},
		"three sectors":             {op: disktrace.OpTearMiddle, old: "000", written: "abc", want: "a0c"},
		"two have no middle":        {op: disktrace.OpTearMiddle, old: "oo", written: "ab"},
		"ext4 appends in order":     {op: disktrace.OpTearStart, written: "abcdef"},
		"an overwrite that appends": {op: disktrace.OpTearStart, old: "oo", written: "abcdef", want: "ob"},
		"POSIX appends in no order": {op: disktrace.OpTearMiddle, isPOSIX: true, written: "abc", want: "a0c"},
	} {
		for _, resumes := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/resumes=", resumes), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					d := openWithoutTicker(t, t.TempDir(), Options{POSIX: c.isPOSIX})
					defer d.closeFiles()
					require.NoError(t, d.Put("log", []byte(sectors(c.old))))
					d.SetFaults(Faults{StopAt: disktrace.Step{Op: c.op, Path: "log"}})
					d.BeginProgram(true)
					done := make(chan error, 1)
					go func() {
						d.mu.Lock()
						defer d.mu.Unlock()
						done <- d.writeInSteps(d.root.child("log"), []byte(sectors(c.written)), 0)
					}()
					synctest.Wait()
					require.Equal(t, c.want == "", len(done) == 1)
					if resumes || c.want == "" {
						d.SetFaults(Faults{})
						require.NoError(t, <-done)
						require.Equal(t, sectors(c.written), contents(t, d)["log"])
						return
					}
					d.Killed()
					require.Equal(t, syscall.EINTR, <-done)
					require.Equal(t, sectors(c.want), contentsAfterPowerLoss(t, d, loseAllSeed)["log"])
				})
			})
		}
	}
}

func TestStepsHaveTheNameOfTheOldestLink(t *testing.T) {
	d := openWithoutTicker(t, t.TempDir(), Options{})
	defer d.closeFiles()
	require.NoError(t, d.Put("log", []byte("x")))
	n := d.root.child("log")
	expect := func(want string, err error) {
		t.Helper()
		require.NoError(t, err)
		require.Equal(t, want, n.stepOf(disktrace.OpWrite).Path)
	}
	expect("log", d.link(d.root, "backup", n))
	expect("log", d.remove(d.root, "backup"))
	expect("log", d.link(d.root, "backup", n))
	expect("wal", d.rename(d.root, "log", d.root, "wal", 0))
	d.commitAll()
	_, err := d.ApplyPowerLoss(loseAllSeed)
	expect("wal", err)
	expect("backup", d.remove(d.root, "wal"))
	expect("backup", d.remove(d.root, "backup"))
}

func TestWriteThatTheKernelSplitsTearsAsOne(t *testing.T) {
	const offset, size = pageSize / 2, 3 * pageSize
	for _, c := range []struct {
		op               disktrace.Op
		syncsBetween     bool
		lostFrom, lostTo int
	}{
		{op: disktrace.OpTearStart, lostTo: size / 2},
		{op: disktrace.OpTearMiddle, lostFrom: pageSize, lostTo: 2 * pageSize},
		{op: disktrace.OpTearStart, syncsBetween: true, lostFrom: pageSize / 2, lostTo: 7 * pageSize / 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := openWithoutTicker(t, t.TempDir(), Options{})
			defer d.closeFiles()
			old, data := strings.Repeat("o", offset+size), strings.Repeat("x", size)
			require.NoError(t, d.Put("log", []byte(old)))
			d.SetFaults(Faults{StopAt: disktrace.Step{Op: c.op, Path: "log"}})
			d.BeginProgram(true)
			n, done := d.root.child("log"), make(chan error, 1)
			go func() {
				d.mu.Lock()
				defer d.mu.Unlock()
				err := d.writeInSteps(n, []byte(data[:pageSize-offset]), offset)
				if c.syncsBetween {
					d.writeBack(n)
				}
				done <- errors.Join(err, d.writeInSteps(n, []byte(data[pageSize-offset:]), pageSize))
			}()
			synctest.Wait()
			d.Killed()
			require.ErrorIs(t, <-done, syscall.EINTR)
			want := old[:offset] + data[:c.lostFrom] + old[c.lostFrom:c.lostTo] + data[c.lostTo:]
			require.Equal(t, want, contentsAfterPowerLoss(t, d, loseAllSeed)["log"])
		})
	}
}

func TestUnalignedWriteOnAMountKeepsItsLastSectors(t *testing.T) {
	const offset, size = pageSize + pageSize/2, 3 * pageSize
	old, data := strings.Repeat("o", offset+size), strings.Repeat("x", size)
	if mountIfChild(t) {
		_, _ = syscall.Pwrite(int(openFile(t, "log", 0).Fd()), []byte(data), offset) // the disk interrupts it
		return
	}
	d := openDiskForChild(t, Options{})
	require.NoError(t, d.Put("log", []byte(old)))
	d.SetFaults(Faults{StopAt: disktrace.Step{Op: disktrace.OpTearMiddle, Path: "log"}})
	go func() {
		for d.Counters().Stop == (Stop{}) && t.Context().Err() == nil {
			time.Sleep(time.Millisecond)
		}
		d.Killed()
	}()
	serveChild(t, d, "-test.run=^"+t.Name()+"$")
	want := old[:offset] + data[:pageSize] + old[:pageSize] + data[:pageSize]
	require.True(t, want == contentsAfterPowerLoss(t, d, loseAllSeed)["log"], "only the middle third must be lost")
}
