package disktrace

const sectorSize = 512

// BytesBeforeTear returns the distance from the start of a write to a sector boundary near its middle, or 0
// if the write is within one sector.
func BytesBeforeTear(offset int64, size int) int {
	boundary := max((offset+int64(size)/2)/sectorSize, offset/sectorSize+1) * sectorSize
	if boundary >= offset+int64(size) {
		return 0
	}
	return int(boundary - offset)
}

// LostInTear returns the bytes [from, to) of a write that a torn write does not make durable. They are empty if
// the write has too few sectors to tear in that way.
func LostInTear(op Op, offset int64, size int) (from, to int) {
	half := BytesBeforeTear(offset, size)
	switch {
	case half == 0:
		return 0, 0
	case op == OpTear:
		return half, size
	case op == OpTearStart:
		return 0, half
	}
	first, end := offset/sectorSize, (offset+int64(size)+sectorSize-1)/sectorSize
	kept := max(1, (end-first)/3) // sectors on each side
	return int((first+kept)*sectorSize - offset), int((end-kept)*sectorSize - offset)
}
