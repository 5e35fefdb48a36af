package recorded

import (
	"strconv"
	"strings"

	"github.com/assay-project/assay/histories"
)

// DescribeValue names a value that was read, such as "message 42". The noun may be empty. A corrupt
// value's number means nothing to a reader, so it is "corrupt data": see also histories.Op.DescribeCorrupt.
func DescribeValue(noun string, value int64) string {
	if histories.IsCorrupt(value) {
		return "corrupt data"
	}
	return strings.TrimSpace(noun + " " + strconv.FormatInt(value, 10))
}
