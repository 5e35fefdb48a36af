package commitlog

// FrameOverhead is how many bytes of a frame come before its payload.
const FrameOverhead = frameOverhead

// SegmentBase returns the start position of the segment file with this name. ok is false for other
// files.
func SegmentBase(name string) (base int64, ok bool) {
	base, ok, err := parseSegmentName(name)
	return base, ok && err == nil
}

// SegmentEnd returns the end of a log whose last segment starts at base and has size bytes. If the
// segment's header is not whole, the result is below base.
func SegmentEnd(base, size int64) int64 { return base + size - segmentHeader }

// Written calls visit for every whole frame in b. b was written at offset off of the segment file
// that starts at base. It is for code that watches writes to the disk: it needs no Log, and checks
// no checksums. Payloads are parts of b.
func Written(base, off int64, b []byte, visit func(Frame)) {
	for at := SegmentEnd(base, off); len(b) >= frameOverhead; {
		n, err := frameLength(b, at)
		if err != nil || n > len(b) {
			return
		}
		f := decodeBody(b[frameHeader:n])
		f.Position, f.End = at, at+int64(n)
		visit(f)
		at, b = f.End, b[n:]
	}
}
