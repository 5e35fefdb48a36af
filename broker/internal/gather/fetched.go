package gather

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Fetched encodes a response behind dst. Joined, parts are what resp.AppendTo(dst) returns. Large
// batches are parts of their own. All others lie in buf, which is dst after it has grown, and the
// first begins where buf does.
//
// The encoder does not tell where batches go. So Fetched encodes the response once with none, and
// once with one byte in their place. The two differ first in the last byte of the batches' length.
func Fetched(dst []byte, resp *kmsg.FetchResponse) (buf []byte, parts [][]byte) {
	var (
		places  []*[]byte
		batches [][]byte
	)
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			if p := &resp.Topics[i].Partitions[j]; len(p.RecordBatches) >= Large {
				places, batches = append(places, &p.RecordBatches), append(batches, p.RecordBatches)
			}
		}
	}
	if len(places) == 0 {
		buf = resp.AppendTo(dst)
		return buf, [][]byte{buf}
	}
	with := func(instead []byte) []byte {
		for _, p := range places {
			*p = instead
		}
		return resp.AppendTo(nil)
	}
	none, one := with([]byte{}), with([]byte{0})
	buf = dst
	ends := make([]int, len(places)) // in buf, of what comes before the batches
	for i, p := range places {
		*p = batches[i]
		at := 0
		for none[at] == one[at] {
			at++
		}
		if resp.IsFlexible() {
			buf = kbin.AppendUvarint(append(buf, none[:at]...), uint32(len(*p))+1)
		} else {
			buf = kbin.AppendInt32(append(buf, none[:at-3]...), int32(len(*p)))
		}
		ends[i], none, one = len(buf), none[at+1:], one[at+2:]
	}
	buf = append(buf, none...)
	from := 0
	for i, end := range ends {
		parts, from = append(parts, buf[from:end], batches[i]), end
	}
	return buf, append(parts, buf[from:])
}
