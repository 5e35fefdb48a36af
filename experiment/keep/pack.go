package keep

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/assay-project/assay/histories"
)

const (
	// mostUnpacked is how many bytes of the newest histories and events stay as they were recorded.
	mostUnpacked = 100e6
	// fresh is how long a run stays unpacked at least: a script may be about to read it.
	fresh = 10 * time.Minute
	// mostAtOnce bounds the bytes that one command packs, so that it starts within a second or two.
	mostAtOnce = 100e6
)

// packOlder packs the histories and events that follow the newest so many bytes of them. They are
// nearly all of a run, and shrink to about a tenth.
func packOlder(runs []Run, now time.Time, unpacked int64) error {
	var seen, packed int64
	for _, r := range runs {
		for _, name := range []string{histories.HistoryFile, histories.EventsFile} {
			info, err := os.Lstat(r.Path(name))
			if err != nil || !info.Mode().IsRegular() {
				continue
			}
			if seen += info.Size(); seen <= unpacked || !r.Judged || now.Sub(r.Ended) < fresh || r.wanted() {
				continue
			}
			if err := pack(r.Path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) { // another process was faster
				return fmt.Errorf("compressing %s: %w", r.Path(name), err)
			}
			if packed += info.Size(); packed >= mostAtOnce {
				return nil
			}
		}
	}
	return nil
}

// pack replaces a file by its packed form. Whenever it is interrupted, one of the two is whole.
func pack(path string) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.CreateTemp(filepath.Dir(path), ".packing-*")
	if err != nil {
		return err
	}
	defer os.Remove(out.Name())                      // it is gone if all went well
	z, _ := gzip.NewWriterLevel(out, gzip.BestSpeed) // the level is valid
	_, err = io.Copy(z, in)
	if err = errors.Join(err, z.Close(), out.Chmod(0o644), out.Sync(), out.Close()); err != nil {
		return err
	}
	if err := os.Rename(out.Name(), path+histories.PackedSuffix); err != nil {
		return err
	}
	return os.Remove(path)
}
