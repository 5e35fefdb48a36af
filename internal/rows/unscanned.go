package rows

import (
	"runtime"
	"unsafe"
)

// Unscanned is make([]T, 0, n) for items that point only to what owner points to. If they are many,
// the collector does not look into them, and keeps owner as long as them instead. That would take
// it a second for each gigabyte, in each cycle. The owner must not point to the items.
func Unscanned[T, O any](n int, owner *O) []T {
	size := n * int(unsafe.Sizeof(*new(T)))
	if size < inMemory || owner == nil {
		return make([]T, 0, n)
	}
	words := make([]uint64, size/8+1)
	largePages(unsafe.Slice((*byte)(unsafe.Pointer(&words[0])), size))
	runtime.AddCleanup(&words[0], func(*O) {}, owner)
	return unsafe.Slice((*T)(unsafe.Pointer(&words[0])), n)[:0]
}
