// This file writes a copy as a tar archive. Unlike a directory, that keeps modes, links and unusual names
// when a run is copied or uploaded.

package datadirs

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/assay-project/assay/internal/output/secret"
)

// archive is the state of one WriteArchive call.
type archive struct {
	*Copy
	out     *tar.Writer
	secrets *secret.Set
	changes []string // how the archive differs from the copy
	// extensions are the commands that restore the holes at the ends of files.
	extensions []string
}

// WriteArchive writes the copy as a .tar.gz, with the script start.sh. It masks secrets, and omits the
// links that lead out of the node's directories. The script names each such change. The node's
// cluster must have stopped.
func (c *Copy) WriteArchive(w io.Writer, secrets *secret.Set) error {
	if c.err != nil {
		return c.err
	}
	compressed, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
	a := &archive{Copy: c, out: tar.NewWriter(compressed), secrets: secrets}
	for _, e := range c.entries {
		if _, isReplaced := c.start.Files[e.name]; !isReplaced {
			if err := a.addEntry(e); err != nil {
				return err
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.start.Files)) {
		if err := a.addText(name, a.mask(name, string(c.start.Files[name]))); err != nil {
			return err
		}
	}
	return errors.Join(a.addScript(), a.out.Close(), compressed.Close())
}

// mask returns a text without secrets. where names it for the list of changes.
func (a *archive) mask(where, text string) string {
	masked := a.secrets.MaskRendered(text)
	if masked != text {
		a.noteMasked(where)
	}
	return masked
}

func (a *archive) noteMasked(where string) {
	a.changes = append(a.changes, "asterisks replace a secret in "+a.secrets.Mask(where))
}

func (a *archive) addText(name, text string) error {
	if err := a.out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text)), ModTime: a.at}); err != nil {
		return err
	}
	_, err := io.WriteString(a.out, text)
	return err
}

func (a *archive) addEntry(e entry) error {
	if e.link != "" && !a.staysInside(e) || a.isAboveFile(e) {
		a.changes = append(a.changes, a.secrets.Mask("the link from "+e.name+" to "+e.link+" is omitted"))
		return nil
	}
	h := &tar.Header{Name: a.mask(e.name, e.name), Mode: int64(e.info.Mode().Perm()), ModTime: e.info.ModTime()}
	switch {
	case e.info.IsDir():
		h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
	case e.link != "":
		h.Typeflag, h.Linkname = tar.TypeSymlink, a.mask(e.name, e.link)
	case a.start.Image != "": // the host may lack truncate(1), and AddTar has counted the holes
		h.Size = e.info.Size()
	default:
		if h.Size = e.archivedSize(); h.Size < e.info.Size() {
			a.extensions = append(a.extensions, fmt.Sprintf("truncate -s '>%d' %s\n", e.info.Size(), shellWords(h.Name)))
		}
	}
	if err := a.out.WriteHeader(h); err != nil {
		return err
	}
	original, saved := crc32.NewIEEE(), crc32.NewIEEE()
	end, position := int64(0), e.position
	for _, x := range e.extents {
		masker := a.secrets.FileWriter(io.MultiWriter(a.out, saved))
		holeErr := a.addZeros(x.offset - end)
		_, err := io.Copy(io.MultiWriter(original, masker), io.NewSectionReader(a.content, position, x.length))
		if err := errors.Join(holeErr, err, masker.Flush()); err != nil {
			return err
		}
		end, position = x.offset+x.length, position+x.length
	}
	if original.Sum32() != saved.Sum32() {
		a.noteMasked(e.name)
	}
	return a.addZeros(h.Size - end)
}

func (a *archive) addZeros(n int64) (err error) {
	for zeros := make([]byte, min(max(n, 0), 1<<20)); n > 0 && err == nil; n -= int64(len(zeros)) {
		_, err = a.out.Write(zeros[:min(n, int64(len(zeros)))])
	}
	return err
}

// staysInside reports whether a link leads to a path in the node's directories. A ".." after a name
// may leave them, because that name can be another link.
func (a *archive) staysInside(e entry) bool {
	target := e.link
	if !path.IsAbs(target) {
		target = a.start.Root + "/" + path.Join(path.Dir(e.name), target) // keeps a ".." that leaves the archive
	}
	ascendsAfterName := strings.Contains(strings.TrimLeft(e.link, "./")+"/", "/../")
	hasTarget := func(dir string) bool { return strings.HasPrefix(target+"/", a.start.Root+"/"+dir+"/") }
	return !ascendsAfterName && slices.ContainsFunc(slices.Collect(maps.Keys(a.start.Dirs)), hasTarget)
}

// isAboveFile reports whether tar would write one of Start.Files through a link.
func (a *archive) isAboveFile(e entry) bool {
	isBelow := func(name string) bool { return strings.HasPrefix(name, e.name+"/") }
	return e.link != "" && slices.ContainsFunc(slices.Collect(maps.Keys(a.start.Files)), isBelow)
}
