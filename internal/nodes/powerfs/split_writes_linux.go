// This file joins the requests of one write. If a write begins inside a page that is not cached, the kernel sends
// that page by itself. A tear of that request alone would never keep the write's last sectors.

package powerfs

import (
	"slices"

	"github.com/assay-project/assay/internal/records/disktrace"
)

// firstPage is a completed request that may be the start of a longer write.
type firstPage struct {
	file      *inode
	offset    int64
	data, old []byte
}

func mayBeFirstPage(offset int64, size int) bool {
	return size < pageSize && (offset+int64(size))%pageSize == 0
}

// writeFirstPage executes such a request without tearing it, and remembers what it overwrote.
func (d *Disk) writeFirstPage(n *inode, data []byte, offset int64) error {
	page, err := d.readPage(n, offset/pageSize)
	if err != nil {
		return err
	}
	err = d.stepWithoutHold(n.stepOf(disktrace.OpWrite), func() error { return d.writeAndTrace(n, data, offset, false) })
	if err == nil {
		d.firstPage = &firstPage{file: n, offset: offset, data: slices.Clone(data), old: page[offset%pageSize:]}
	}
	return err
}

// joinFirstPage returns the whole write that a request continues, and undoes its first page. It returns the
// request itself if it continues none, or if that page has become durable.
func (d *Disk) joinFirstPage(n *inode, data []byte, offset int64) ([]byte, int64, error) {
	first := d.firstPage
	d.firstPage = nil
	continues := first != nil && first.file == n && first.offset+int64(len(first.data)) == offset
	if !continues || !n.dirty.has(first.offset/pageSize) {
		return data, offset, nil
	}
	return slices.Concat(first.data, data), first.offset, d.write(n, first.old, first.offset)
}
