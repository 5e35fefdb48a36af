package world

import (
	"context"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/replication"
)

// Segments tests that the setting segment.bytes of a topic takes effect on every node, while it
// runs and after a restart. The options must have longer segments.
func Segments(w *World) {
	w.Up()
	fill := func() (files int) {
		leader, _ := w.Leader()
		for range 30 {
			_, err := w.Send(leader, plain(strings.Repeat("x", 100_000)))
			require.NoError(w.T, err)
		}
		w.Well()
		for _, f := range w.Disk(leader).Stat() {
			if strings.HasSuffix(f.Name, ".seg") {
				files++
			}
		}
		return files
	}
	before := fill()
	leader, _ := w.Leader()
	size := "1048576"
	require.NoError(w.T, w.Broker(leader).ConfigureTopic(context.Background(), topic, replication.Settings{Set: map[string]*string{"segment.bytes": &size}}))
	time.Sleep(3 * time.Second)
	changed := fill()
	require.GreaterOrEqual(w.T, changed, before+2)
	w.Stop(w.All()...)
	w.Start(w.All()...)
	w.Well()
	time.Sleep(3 * time.Second)
	require.GreaterOrEqual(w.T, fill(), changed+2)
}
