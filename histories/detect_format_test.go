package histories

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func gzipString(t *testing.T, text string) string {
	t.Helper()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, err := z.Write([]byte(text))
	require.NoError(t, err)
	require.NoError(t, z.Close())
	return b.String()
}

// A history reads the same after an editor, a mail program or a CI system has saved it.
func TestReadToleratesResavedFiles(t *testing.T) {
	text := opLine(0, 5, "invoke", 1, "send") + opLine(1, 6, "ok", 1, "send")
	want, _, err := Read(strings.NewReader(text))
	require.NoError(t, err)
	for name, file := range map[string]string{
		"byte order mark":         "\xef\xbb\xbf" + text,
		"UTF-16":                  "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00",
		"empty lines at the end":  text + "\n\n",
		"empty lines elsewhere":   "\n" + strings.ReplaceAll(text, "\n", "\n \t\n"),
		"no newline at the end":   strings.TrimSuffix(text, "\n"),
		"Windows line endings":    strings.ReplaceAll(text, "\n", "\r\n") + "\r\n",
		"gzip":                    gzipString(t, text),
		"gzip of two parts":       gzipString(t, text[:20]) + gzipString(t, text[20:]),
		"gzip of the other forms": gzipString(t, "\xef\xbb\xbf"+text+"\n"),
	} {
		t.Run(name, func(t *testing.T) {
			h, w, err := Read(strings.NewReader(file))
			require.NoError(t, err)
			require.Zero(t, w.TornLine)
			require.Equal(t, strings.Contains(name, "empty") || strings.Contains(name, "Windows") || strings.Contains(name, "other"), strings.Contains(w.String(), "empty line"))
			require.Equal(t, want, h)
		})
	}
}

// The error names the format of a foreign file, with or without a final newline.
func TestForeignFormatIsIdentified(t *testing.T) {
	for file, want := range map[string]string{
		"{:index 0 :time 10 :type :invoke :process 0 :f :send}":                "a Jepsen history in EDN",
		"[{:index 0, :type :invoke}\n {:index 1}]":                             "a Jepsen history in EDN",
		`[{"index":0,"type":"invoke","process":0,"f":"txn"},`:                  "one JSON array",
		"INFO  jepsen.util - 0\t:invoke\t:read\tnil":                           "the console log of a Jepsen run",
		"2026-01-01 12:00:00,001{GMT}\tINFO\t[jepsen worker 0] jepsen.util: 0": "the console log of a Jepsen run",
		"{\n  \"format\": 2,":                                                  "such as a run's manifest",
		`{"format":2,"versions":{}}`:                                           "a run's manifest",
		`{"i":0,"t":1}` + "\r" + `{"i":1`:                                      "CR line endings",
		"<!doctype html>":                                                      "HTML",
		"index,time,type":                                                      `text that begins with "index,time,type"`,
		`{"index":0,"process":1,"type":"invoke"}`:                              "JSON Lines from another program, with the keys index, process, type",
		"\x00{\x00\"\x00i":                                                     "UTF-16",
		"{\x00\"\x00i\x00":                                                     "UTF-16",
		"\x28\xb5\x2f\xfd\x04\x00":                                             "compressed with zstd",
		"\xfd7zXZ\x00\x00":                                                     "compressed with xz",
		"BZh91AY":                                                              "compressed with bzip2",
		"PK\x03\x04\x14":                                                       "a zip archive",
		"runs/x/history.jsonl" + strings.Repeat("\x00", 237) + "ustar\x0000 rest": "a tar archive",
	} {
		for _, end := range []string{"\n", "", "\r\n\n"} {
			_, _, err := Read(strings.NewReader(file + end))
			require.ErrorIs(t, err, ErrForeign, file)
			require.ErrorContains(t, err, want)
			require.ErrorContains(t, err, "not a history in assay's JSON Lines format")
		}
	}
	_, _, err := Read(strings.NewReader(gzipString(t, "{:index 0}\n")))
	require.ErrorContains(t, err, "EDN")
	compressed := gzipString(t, strings.Repeat(opLine(0, 5, "invoke", 1, "send"), 100))
	_, _, err = Read(strings.NewReader(compressed[:len(compressed)/2]))
	require.ErrorContains(t, err, "gzip")
}

// The error for a damaged assay history gives the line, and is not ErrForeign.
func TestDamagedIsNotForeign(t *testing.T) {
	for _, file := range []string{"{}\n", `{"i":0,"t":5,"type":"invoke","p":1}` + "\n", `{"i":0,"later":1}` + "\n", `{"i":0,"t" "x"}` + "\n"} {
		_, _, err := Read(strings.NewReader(file))
		require.Error(t, err)
		require.NotErrorIs(t, err, ErrForeign)
		require.ErrorContains(t, err, "line 1: ")
	}
}
