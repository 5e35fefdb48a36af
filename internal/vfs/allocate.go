package vfs

// allocator is a file that can take its blocks before they are written.
type allocator interface {
	Allocate(off, bytes int64)
}

// Allocate says that so many bytes will be written at an offset. A real file on Linux takes their
// blocks now, in one piece, which saves a third of what appends cost on ext4. It is only a hint:
// length and content of the file stay as they are, and a disk with little room ignores it.
func Allocate(f File, off, bytes int64) {
	if a, ok := f.(allocator); ok {
		a.Allocate(off, bytes)
	}
}

// Allocate is the method for the function Allocate.
func (f *reservedFile) Allocate(off, bytes int64) { Allocate(f.File, off, bytes) }
