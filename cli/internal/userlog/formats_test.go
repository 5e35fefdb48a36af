package userlog

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/unicode"
)

// summarizeCheck returns the exit code, the counts and the findings for two files, or the error.
func summarizeCheck(t *testing.T, sent, read string) string {
	return summarizeCheckIn(t, nil, sent, read)
}

func summarizeCheckIn(t *testing.T, enc encoding.Encoding, sent, read string) string {
	r, err := checkTexts(t, Options{Zone: "UTC", Encoding: enc}, sent, read)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("exit %d, %d sent, %d read, %s", r.Exit, r.Sent, r.Read, slices.Sorted(slices.Values(listFindings(r))))
}

// Noise at the beginning, in the middle or at the end neither hides a message nor adds one.
func TestNoiseIsIgnoredAtAnyPosition(t *testing.T) {
	text, err := os.ReadFile("testdata/noise.log")
	require.NoError(t, err)
	for _, format := range []struct{ header, sent, read string }{
		{"", "Sent id=m-# partition=0 offset=#", "Received id=m-# partition=0 offset=#"},
		{"", "09:00:0# INFO Sent m-#", "09:00:0# INFO Received m-#"},
		{"", `{"id":"m-#","ack":true}`, `{"payload":"m-#"}`},
		{"", "Sent m-#", "m-#"},
		{"id,partition,offset\n", "m-#,0,#", "m-#,0,#"},
		{"id\toffset\n", "m-#\t#", "m-#\t#"},
	} {
		for noise := range strings.SplitSeq(string(text), "~\n") {
			for _, at := range []int{0, 3, 8} {
				write := func(line, ids string) string {
					lines := []string{format.header}
					for _, id := range ids {
						lines = append(lines, strings.ReplaceAll(line, "#", string(id))+"\n")
					}
					return strings.Join(slices.Insert(lines, min(at, len(lines)), noise), "")
				}
				sent := write(format.sent, "1234567")
				assert.Equal(t, "exit 3, 7 sent, 6 read, [lost m-2]", summarizeCheck(t, sent, write(format.read, "134567")), sent)
				assert.Equal(t, "exit 0, 7 sent, 7 read, []", summarizeCheck(t, sent, write(format.read, "1234567")), sent)
			}
		}
	}
}

func TestNoiseLongerThanTheSample(t *testing.T) {
	noise := "ConsumerConfig values:\n" + strings.Repeat("\tmetric.reporters = [com.acme.First, com.acme.Second]\n", 5000)
	for _, read := range []string{"got id=1\ngot id=3\n", "id,offset\n1,0\n3,2\n"} {
		require.Equal(t, "exit 3, 3 sent, 2 read, [lost 2]", summarizeCheck(t, "1\n2\n3\n", noise+read))
	}
}

// Files saved with other encodings, line ends and separators give the same results.
func TestEncodingsAndSeparatorsGiveSameResult(t *testing.T) {
	text, err := os.ReadFile("testdata/formats.txt")
	require.NoError(t, err)
	csv := regexp.MustCompile(`^([\pL\w-]+(,[\pL\w-]+)+\n)+$`)
	forms := []struct {
		encoding       encoding.Encoding
		end, separator string
	}{
		{unicode.UTF8BOM, "\r\n", ";"},
		{unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), "\r\n", "\t"},
		{unicode.UTF16(unicode.BigEndian, unicode.UseBOM), "\n", "|"},
		{unicode.UTF8, "\r", ", "},
		{simplifiedchinese.GBK, "\r\n", ","},
	}
	for _, scenario := range strings.Split(strings.ReplaceAll(string(text), `\t`, "\t"), "\n== ")[1:] {
		head, files, _ := strings.Cut(scenario, "-- sent\n")
		sent, read, _ := strings.Cut(files, "-- read\n")
		if strings.Contains(head, "\nerror ") {
			continue // the error text includes the temporary path
		}
		want := summarizeCheck(t, sent, read)
		for _, form := range forms {
			save := func(file string) string {
				if csv.MatchString(file) {
					file = strings.ReplaceAll(file, ",", form.separator)
				}
				file, err := form.encoding.NewEncoder().String(strings.ReplaceAll(file, "\n", form.end))
				require.NoError(t, err)
				return file
			}
			assert.Equal(t, want, summarizeCheckIn(t, form.encoding, save(sent), save(read)), "%s%q", head, form)
		}
	}
}

func TestNoBreakSpaces(t *testing.T) {
	require.Equal(t, "exit 3, 3 sent, 2 read, [lost 2]", summarizeCheck(t, "sent id=1\nsent\u00a0id=2\nsent id=3\n", "1\n3\n"))
}
