package powerfs

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/records/disktrace"
)

// waitingDisk is the disk of a serving program. It waits for a step that never comes.
type waitingDisk struct {
	*Disk
	t *testing.T
}

func (d waitingDisk) setRounds(rounds int64) {
	d.SetFaults(Faults{StopAt: disktrace.Step{Op: disktrace.OpDelete, Path: "never"}, WriteRounds: rounds})
}

// delayOf executes a step, and returns how long it was held.
func (d waitingDisk) delayOf(op disktrace.Op, path string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	began := time.Now()
	assert.NoError(d.t, d.step(disktrace.Step{Op: op, Path: path}, func() error { return nil }))
	return time.Since(began)
}

// noteWrite records a write that was not held.
func (d waitingDisk) noteWrite(path string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noteCompletion(disktrace.Step{Op: disktrace.OpWrite, Path: path})
}

func TestBackgroundStepsAreHeld(t *testing.T) {
	const write, rename = disktrace.OpWrite, disktrace.OpRename
	for name, test := range map[string]func(*testing.T, waitingDisk){
		"until a later write is acknowledged": func(t *testing.T, d waitingDisk) {
			time.AfterFunc(10*time.Millisecond, func() { d.setRounds(2) }) // its write may precede the hold
			time.AfterFunc(30*time.Millisecond, func() { d.setRounds(3) })
			require.Equal(t, 30*time.Millisecond, d.delayOf(rename, "snap.tmp"))
		},
		"but not the write path": func(t *testing.T, d waitingDisk) {
			require.Zero(t, d.delayOf(write, "log"))
		},
		"only once if they block the server": func(t *testing.T, d waitingDisk) {
			require.Equal(t, holdTimeout, d.delayOf(rename, "log-1"))
			time.Sleep(time.Second)
			require.Zero(t, d.delayOf(rename, "log-2"))
			require.Equal(t, holdTimeout, d.delayOf(rename, "snap.tmp"))
		},
		"again if the server went on": func(t *testing.T, d waitingDisk) {
			time.AfterFunc(time.Millisecond, func() { d.delayOf(write, "log") })
			require.Equal(t, holdTimeout, d.delayOf(rename, "snap.tmp"))
			time.Sleep(time.Second)
			require.Equal(t, holdTimeout, d.delayOf(rename, "snap.tmp"))
		},
		"but not for ever beside another writer": func(t *testing.T, d waitingDisk) {
			var total time.Duration
			for range 2 * maxExpiries {
				time.AfterFunc(time.Millisecond, func() { d.noteWrite("server.log") })
				total += d.delayOf(write, "wal")
				time.Sleep(time.Second)
			}
			require.Equal(t, maxExpiries*holdTimeout, total)
		},
		"for a limited time in all": func(t *testing.T, d waitingDisk) {
			var total time.Duration
			for letter := 'a'; letter <= 'z'; letter++ {
				total += d.delayOf(rename, fmt.Sprintf("%c.tmp", letter))
			}
			require.Equal(t, maxBlockingSteps*holdTimeout, total)
		},
		"until a kill": func(t *testing.T, d waitingDisk) {
			time.AfterFunc(time.Millisecond, d.Killed)
			require.Equal(t, time.Millisecond, d.delayOf(rename, "snap.tmp"))
		},
		"until the wait ends": func(t *testing.T, d waitingDisk) {
			time.AfterFunc(time.Millisecond, func() { d.SetFaults(Faults{}) })
			require.Equal(t, time.Millisecond, d.delayOf(rename, "snap.tmp"))
		},
		"but not during a recovery": func(t *testing.T, d waitingDisk) {
			d.BeginProgram(true)
			require.Zero(t, d.delayOf(rename, "meta.tmp"))
			d.setRounds(2)
			require.Equal(t, holdTimeout, d.delayOf(rename, "snap.tmp"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := waitingDisk{openWithoutTicker(t, t.TempDir(), Options{}), t}
				defer d.closeFiles()
				d.BeginProgram(true)
				require.Zero(t, d.delayOf(write, "log"))
				d.setRounds(1)
				test(t, d)
			})
		})
	}
}
