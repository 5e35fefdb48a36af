package commitlog

import "github.com/assay-project/assay/internal/vfs"

// largePayload is the size in bytes from which it costs less to avoid a copy than to make it.
const largePayload = 32 << 10

// writer is what a log needs to write frames. It collects those of one write. Large payloads stay
// where they are, and all other bytes are copied.
type writer struct {
	frames []Frame

	size   int      // of the write, in bytes
	parts  [][]byte // the write, but for buf[open:]
	buf    []byte   // what was copied
	open   int
	joined []byte // for a file that cannot take parts
}

// reset begins the next write.
func (w *writer) reset() {
	clear(w.parts)
	w.size, w.parts, w.buf, w.open = 0, w.parts[:0], w.buf[:0], 0
}

// add adds a frame to the write.
func (w *writer) add(f Frame, life, seed uint32) {
	w.size += int(f.End - f.Position)
	if len(f.Rest) == 0 && len(f.Payload) >= largePayload {
		f.Payload, f.Rest = nil, f.Payload
	}
	w.buf = appendFrame(w.buf, f, life, seed)
	if len(f.Rest) < largePayload {
		w.buf = append(w.buf, f.Rest...)
		return
	}
	// If buf grows later, this part stays in its old memory.
	w.parts, w.open = append(w.parts, w.buf[w.open:], f.Rest), len(w.buf)
}

// writeTo writes the frames at an offset, like WriteAt.
func (w *writer) writeTo(f *file, off int64) (n int, err error) {
	if w.open < len(w.buf) {
		w.parts, w.open = append(w.parts, w.buf[w.open:]), len(w.buf)
	}
	err = f.change(func(v vfs.File) (err error) {
		n, err = vfs.WriteParts(v, w.parts, off, &w.joined)
		return err
	})
	return n, err
}
