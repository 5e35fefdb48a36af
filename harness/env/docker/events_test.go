package docker

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/harness/target"
	"github.com/assay-project/assay/harness/target/reference"
	"github.com/assay-project/assay/internal/records/eventlog"
	"github.com/assay-project/assay/internal/testing/dockertest"
)

func TestContainersMustShareAClock(t *testing.T) {
	const us, hour = int64(time.Microsecond), int64(time.Hour)
	begin := time.Unix(0, 0)
	end := begin.Add(time.Second)
	around := func(offset, halfWidth int64) eventlog.Offset {
		return eventlog.Offset{Min: offset - halfWidth, Max: offset + halfWidth}
	}

	native, err := commonClock([]eventlog.Offset{around(20*us, 90*us), around(-5*us, 40*us)}, begin, end)
	require.NoError(t, err)
	require.True(t, native.isOurs())

	remote, err := commonClock([]eventlog.Offset{around(hour, 900*us), around(hour+1500*us, 200*us)}, begin, end)
	require.NoError(t, err, "the clocks may drift between the measurements")
	require.False(t, remote.isOurs())
	require.Equal(t, around(hour+1500*us, 60_200*us), remote.offsetAt(begin.Add(time.Minute)))

	_, err = commonClock([]eventlog.Offset{around(hour, 200*us), around(hour+50_000*us, 200*us)}, begin, end)
	require.ErrorContains(t, err, "each container has its own")
}

// The cluster stops right after a restart, when the new process may not have created its file yet.
func TestEventsAreCopiedFromReplacedAndPausedContainers(t *testing.T) {
	dockertest.RequireDocker(t)
	events, start := eventlog.NewCollector(t.TempDir()), time.Now()
	c, err := New(Config{
		Target: reference.Target(), Config: target.Config{Mode: "dledger", Nodes: 3},
		RunID: fmt.Sprintf("test-%d-events", os.Getpid()), Events: events,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Stop(context.Background())) })
	c.forceTunnel = true
	require.NoError(t, c.Start(t.Context()))
	_, err = c.Pause(t.Context(), "n2")
	require.NoError(t, err)
	_, err = c.Wipe(t.Context(), "n1")
	require.NoError(t, err)
	require.NoError(t, c.Boot(t.Context(), "n1"))
	require.NoError(t, c.Stop(t.Context()))

	recording, err := events.Finish(start)
	require.NoError(t, err)
	require.Len(t, recording.Files, 3)
	for _, files := range recording.Files {
		text, err := fs.ReadFile(recording.FS, files[0])
		require.NoError(t, err)
		require.Contains(t, string(text), `"did":"opened"`)
	}
}
