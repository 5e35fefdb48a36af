package masterslave

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/broker/internal/durable"
	"github.com/assay-project/assay/broker/replication/masterslave/protocol"
	"github.com/assay-project/assay/internal/simulation/vfs"
)

func TestMeta(t *testing.T) {
	disk := vfs.NewDisk(1, vfs.DiskOptions{})
	_, found, err := loadMeta(disk)
	require.NoError(t, err)
	require.False(t, found)
	m := protocol.Meta{Cluster: "c", Group: 1, Node: 2, Groups: 3, Members: []int32{2, 5}, Epoch: 7, Leading: true}
	require.NoError(t, storeMeta(disk, m))
	got, found, err := loadMeta(disk)
	require.NoError(t, err)
	require.True(t, found)
	require.Equal(t, m, got)

	require.NoError(t, disk.FlipBit(metaFile.Name, 20, 3))
	_, _, err = loadMeta(disk)
	require.ErrorIs(t, err, ErrMeta)
	require.ErrorContains(t, err, "remove the file")
	for _, invalid := range []string{"", "{", `{"epoch": -1}`} {
		require.NoError(t, metaFile.Store(disk, []byte(invalid)))
		_, _, err = loadMeta(disk)
		require.ErrorIs(t, err, ErrMeta, invalid)
	}
	require.NoError(t, metaFile.Store(disk, []byte(`{"years": 1}`)))
	_, _, err = loadMeta(disk)
	require.ErrorIs(t, err, durable.ErrLater)
	require.NotErrorIs(t, err, ErrMeta, "a newer version's file must not be reported as corrupt")
}

func FuzzMeta(f *testing.F) {
	f.Add([]byte(`{"cluster":"c","epoch":3}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		disk := vfs.NewDisk(1, vfs.DiskOptions{})
		if len(b) > metaFile.Most {
			return
		}
		require.NoError(t, metaFile.Store(disk, b))
		if m, _, err := loadMeta(disk); err == nil {
			require.NoError(t, storeMeta(disk, m))
		}
	})
}
