package rows

import "syscall"

// largePages asks for large pages where b is not touched yet. Without them, it is only slower.
func largePages(b []byte) { _ = syscall.Madvise(b, syscall.MADV_HUGEPAGE) }
