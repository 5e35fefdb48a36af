//go:build linux

package main

// This file submits one request at a time to Linux AIO or io_uring, and waits for it. The types mirror
// those of linux/aio_abi.h and linux/io_uring.h on a little-endian machine.

import (
	"log"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

type (
	aioRequest struct {
		_                    [2]uint64
		opcode, _            uint16
		fd                   uint32
		buffer, size, offset uint64
		_                    [2]uint64
	}
	aioEvent struct{ _, _, result, _ int64 }

	uringParams struct {
		_, completions uint32
		_              [8]uint32
		sq             struct{ head, tail, _, _, _, _, _, _, _, _ uint32 }
		cq             struct{ head, tail, _, _, _, entries, _, _, _, _ uint32 }
	}
	uringRequest struct {
		opcode         uint8
		fd             int32
		offset, buffer uint64
		size           uint32
		_              [4]uint64
	}
	uringCompletion struct {
		_      uint64
		result int32
	}
)

const (
	aioOpWrite, aioOpFdatasync = 1, 3
	uringOpFsync, uringOpWrite = 3, 23
	uringRequestsOffset        = 0x10000000
	uringGetEvents             = 1
)

// address returns the address of the latest record, which is not on Go's heap.
func (f *file) address() uint64 { return uint64(uintptr(unsafe.Pointer(&f.data[f.from]))) }

func aioWrite(f *file) {
	aio(aioRequest{opcode: aioOpWrite, fd: uint32(f.fd), buffer: f.address(), size: uint64(f.to - f.from), offset: uint64(f.from)})
}

func aioSync(f *file) { aio(aioRequest{opcode: aioOpFdatasync, fd: uint32(f.fd)}) }

func uringWrite(f *file) {
	ring().do(uringRequest{opcode: uringOpWrite, fd: int32(f.fd), buffer: f.address(), size: uint32(f.to - f.from), offset: uint64(f.from)})
}

func uringSync(f *file) { ring().do(uringRequest{opcode: uringOpFsync, fd: int32(f.fd)}) }

// call makes a system call until no signal interrupts it.
//
//go:uintptrescapes
func call(number, a, b, c, d uintptr) uintptr {
	for {
		result, _, errno := unix.Syscall6(number, a, b, c, d, 0, 0)
		if errno == 0 {
			return result
		}
		if errno != unix.EINTR {
			log.Panicf("system call %d: %v", number, errno)
		}
	}
}

func checkResult(got, want int64) {
	if got != want {
		log.Panicf("the request returned %d (want %d)", got, want)
	}
}

var aioContext = sync.OnceValue(func() (id uintptr) {
	call(unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&id)), 0, 0)
	return id
})

func aio(req aioRequest) {
	list, event := &req, aioEvent{}
	call(unix.SYS_IO_SUBMIT, aioContext(), 1, uintptr(unsafe.Pointer(&list)), 0)
	call(unix.SYS_IO_GETEVENTS, aioContext(), 1, 1, uintptr(unsafe.Pointer(&event)))
	checkResult(event.result, int64(req.size))
}

// uring has room for one request, so its array of indexes can stay zero.
type uring struct {
	uringParams
	fd              uintptr
	rings, requests []byte
}

var ring = sync.OnceValue(func() *uring {
	u := new(uring)
	u.fd = call(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&u.uringParams)), 0, 0)
	u.rings = must(unix.Mmap(int(u.fd), 0, pageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
	u.requests = must(unix.Mmap(int(u.fd), uringRequestsOffset, pageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
	return u
})

func (u *uring) counter(offset uint32) *atomic.Uint32 {
	return (*atomic.Uint32)(unsafe.Pointer(&u.rings[offset]))
}

func (u *uring) do(req uringRequest) {
	*(*uringRequest)(unsafe.Pointer(&u.requests[0])) = req
	u.counter(u.sq.tail).Add(1)
	call(unix.SYS_IO_URING_ENTER, u.fd, 1, 0, 0)
	head := u.counter(u.cq.head)
	for head.Load() == u.counter(u.cq.tail).Load() {
		call(unix.SYS_IO_URING_ENTER, u.fd, 0, 1, uringGetEvents)
	}
	completions := unsafe.Slice((*uringCompletion)(unsafe.Pointer(&u.rings[u.cq.entries])), u.completions)
	checkResult(int64(completions[head.Load()%u.completions].result), int64(req.size))
	head.Add(1)
}
