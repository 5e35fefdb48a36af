package keep

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/assay-project/assay/histories"
	"github.com/assay-project/assay/internal/files/atomicfile"
	"github.com/assay-project/assay/internal/records/disktrace"
)

const (
	// maxUncompressedBytes is how many bytes of the newest histories and event logs stay
	// uncompressed.
	maxUncompressedBytes = 100e6
	// minAgeToCompress protects a recent run, which a script may be about to read.
	minAgeToCompress = 10 * time.Minute
	// maxBytesPerPass limits how much one command compresses, so that it starts within a second or
	// two.
	maxBytesPerPass = 100e6
)

// compressOlder compresses histories, event logs and disk traces, except for the newest keepBytes bytes.
// These files make up nearly all of a run, and compress to about a tenth.
func compressOlder(runs []Run, now time.Time, keepBytes int64) error {
	var seen, compressed int64
	for _, r := range runs {
		for _, name := range []string{histories.HistoryFile, histories.EventsFile, disktrace.FileName} {
			info, err := os.Lstat(r.Path(name))
			if err != nil || !info.Mode().IsRegular() {
				continue
			}
			if seen += info.Size(); seen <= keepBytes || !r.Judged || now.Sub(r.Ended) < minAgeToCompress || r.isPinned() {
				continue
			}
			if err := compressFile(r.Path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) { // another process may have compressed it
				return fmt.Errorf("compressing %s: %w", r.Path(name), err)
			}
			if compressed += info.Size(); compressed >= maxBytesPerPass {
				return nil
			}
		}
	}
	return nil
}

// compressFile replaces a file with its gzip form. If it is interrupted at any point, one of the
// two files is complete.
func compressFile(path string) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	if err := atomicfile.Stream(path+histories.PackedSuffix, 0o600, func(w io.Writer) error {
		z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
		_, err := io.Copy(z, in)
		return errors.Join(err, z.Close())
	}); err != nil {
		return err
	}
	return os.Remove(path)
}
