package userlog

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var benchLines = flag.Int("lines", 1_000_000, "lines on each side of BenchmarkCheck; it also runs with a tenth as many")

// BenchmarkCheck checks logs of three partitions in which one message in a thousand is lost.
// ns/line must not grow with the number of lines.
func BenchmarkCheck(b *testing.B) {
	for _, format := range [][3]string{
		{"csv", "%s,order-%d,ok,%d,%d\n", "ts,id,status,partition,offset\n"},
		{"jsonl", `{"ts":"%s","id":"order-%d","status":"ok","partition":%d,"offset":%d}` + "\n"},
	} {
		for _, n := range []int{*benchLines / 10, *benchLines} {
			b.Run(fmt.Sprint(format[0], "/", n), func(b *testing.B) {
				opts := Options{Sent: writeLog(b, format, n, n), Read: writeLog(b, format, n, 1000)}
				for b.Loop() {
					r, err := Check(b.Context(), opts)
					require.NoError(b, err)
					require.EqualValues(b, (n-1)/1000, r.Lost.Count)
				}
				b.ReportMetric(float64(b.Elapsed())/float64(2*n*b.N), "ns/line")
			})
		}
	}
}

// writeLog writes messages 0 to n-1, but omits the positive multiples of gap.
func writeLog(b *testing.B, format [3]string, n, gap int) []string {
	f, err := os.Create(filepath.Join(b.TempDir(), "log"))
	require.NoError(b, err)
	w := bufio.NewWriter(f)
	w.WriteString(format[2])
	for i := range n {
		if i == 0 || i%gap != 0 {
			fmt.Fprintf(w, format[1], time.UnixMilli(1773496920000+int64(i)).UTC().Format("2006-01-02T15:04:05.000Z"), i, i%3, i/3)
		}
	}
	require.NoError(b, w.Flush())
	require.NoError(b, f.Close())
	return []string{f.Name()}
}
