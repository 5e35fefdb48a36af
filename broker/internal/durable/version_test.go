package durable

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/assay-project/assay/internal/simulation/vfs"
)

// writeRaw puts raw bytes into a file.
func writeRaw(t *testing.T, disk *vfs.Disk, name string, b []byte) {
	t.Helper()
	f, err := disk.Open(name, true)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(0))
	_, err = f.WriteAt(b, 0)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}

// A file in a newer format is recognized by its first twelve bytes alone. It is never reported as
// corrupt, because the remedy for corruption would destroy it.
func TestNewerFormatIsNotCorruption(t *testing.T) {
	for first, next := range map[string]string{
		"ASSAYID1": "ASSAYID2", "ASSAYVO1": "ASSAYVO9", "ASSAYMS1": "ASSAYMS3", "ASSAYEND": "ASSAYEN2", "ASSAYMRK": "ASSAYMR2",
	} {
		disk := vfs.NewDisk(1, vfs.DiskOptions{})
		f := File{Name: "vote", Magic: first, Most: 16}
		header := binary.BigEndian.AppendUint32([]byte(next), checksum([]byte(next)))
		for _, bodySize := range []int{0, 5, 1000} {
			writeRaw(t, disk, f.Name, append(header, make([]byte, bodySize)...))
			_, found, err := f.Load(disk)
			require.False(t, found)
			require.ErrorIs(t, err, ErrLater)
			require.NotErrorIs(t, err, ErrDamaged)
			require.EqualError(t, err, "vote was written by a later version of assay; use that one")
		}

		// A single bit flip never makes the current format look like a newer one, or vice versa.
		for _, intact := range [][]byte{f.Encode([]byte("content")), append(header, 1, 2, 3, 4, 5)} {
			for bit := range 8 * lengthOffset {
				b := append([]byte(nil), intact...)
				b[bit/8] ^= 1 << (bit % 8)
				_, err := f.Decode(b)
				require.ErrorIs(t, err, ErrDamaged, "%s, bit %d", intact[:magicSize], bit)
			}
		}
	}
}

// An unknown field may change the meaning of the known ones.
func TestUnknownJSONFieldMeansNewerFormat(t *testing.T) {
	type content struct {
		Epoch int `json:"epoch"`
	}
	disk := vfs.NewDisk(1, vfs.DiskOptions{})
	f := File{Name: "meta", Magic: "ASSAYMS1", Most: 100}
	var got content
	found, err := f.LoadJSON(disk, &got)
	require.NoError(t, err)
	require.False(t, found)

	require.NoError(t, f.Store(disk, []byte(`{"epoch":7}`)))
	found, err = f.LoadJSON(disk, &got)
	require.NoError(t, err)
	require.True(t, found)
	require.Equal(t, 7, got.Epoch)

	require.NoError(t, f.Store(disk, []byte(`{"epoch":7,"of":"votes"}`)))
	_, err = f.LoadJSON(disk, &got)
	require.ErrorIs(t, err, ErrLater)
	require.ErrorContains(t, err, `meta was written by a later version of assay; use that one (json: unknown field "of")`)

	for _, bad := range []string{"", `{"epoch":`, `{"epoch":"seven"}`, `[]`} {
		require.NoError(t, f.Store(disk, []byte(bad)))
		_, err = f.LoadJSON(disk, &got)
		require.ErrorIs(t, err, ErrDamaged, bad)
	}
}
